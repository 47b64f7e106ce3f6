/**
 * A compile-time switch, with no value at run time. A TypeScript project that includes this file may use only the error
 * codes of shared/error-codes.ts.
 */
declare var onlyListedErrorCodes: true;
