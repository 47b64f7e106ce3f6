import { expect, test } from "vitest";
import { readSize } from "../../../shared/config/sizes.ts";
import { sizeText } from "../../../shared/text/size-text.ts";

const read = (text: string) => readSize("--quota", text, 1000, 1e15);

test.for([
  ["10GB", 10e9],
  ["10 gb", 10e9],
  ["1.5G", 1.5e9],
  ["512MiB", 512 * 2 ** 20],
  ["2Ti", 2 * 2 ** 40],
  ["64kB", 64_000],
  ["123456", 123_456],
  ["123456B", 123_456],
] as const)("the size %s is parsed as %d bytes", ([text, bytes]) => {
  expect(read(text)).toBe(bytes);
});

test.for(["", "GB", "-1GB", "10 apples", "1e9", "1,5GB", "10GB 5", "0x10", "10iB"])(
  "%j is rejected as a size",
  (text) => {
    expect(() => read(text)).toThrow(
      `--quota: "${text}" is not a valid size; use a value such as 10GB, 512MiB, or a number of bytes`,
    );
  },
);

test("a size out of range is refused with the range", () => {
  expect(() => read("0")).toThrow('--quota: "0" is out of range; it must be between 1 kB and 1000 TB');
});

test.for([
  [0, "0 B"],
  [999, "999 B"],
  [1_254_000_000, "1.25 GB"],
  [42e15, "42000 TB"],
] as const)("%d bytes are formatted as %s", ([bytes, text]) => {
  expect(sizeText(bytes)).toBe(text);
});
