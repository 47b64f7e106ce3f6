/** Finds the native `Date` prototype. Fake timers may replace `Date` with a subclass, before or after this module is loaded. */
function nativeDatePrototype(prototype: object): object {
  return Object.hasOwn(prototype, "getTime")
    ? prototype
    : nativeDatePrototype(Object.getPrototypeOf(prototype));
}

export const NativeDate = nativeDatePrototype(Date.prototype).constructor as DateConstructor;

/** Like `Object.getPrototypeOf`, but returns the native `Date` prototype for a date created under a test library's fake timers. */
export function prototypeOf(value: object): object | null {
  const prototype = Object.getPrototypeOf(value);
  if (!(value instanceof NativeDate)) return prototype;
  // Fake timers replace `Date` with a subclass. The first test recognises their dates while that subclass is installed. The
  // second works after it was removed: unlike an instance of a user's subclass, a fake date has the native `constructor`.
  const isFake =
    prototype === Date.prototype ||
    (value.constructor === NativeDate && Object.getPrototypeOf(prototype) === NativeDate.prototype);
  return isFake ? NativeDate.prototype : prototype;
}
