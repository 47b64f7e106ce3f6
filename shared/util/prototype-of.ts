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
  // A fake date is still recognisable after its fake timers are removed, because its `constructor` is the native one.
  const isFake =
    prototype === Date.prototype ||
    (value.constructor === NativeDate && Object.getPrototypeOf(prototype) === NativeDate.prototype);
  return isFake ? NativeDate.prototype : prototype;
}
