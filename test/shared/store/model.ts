import { ReferenceStore } from "../../../sim/workloads/store/reference.ts";

/** The reference model for the store. It allows the store to forget old deletions. */
export class Model extends ReferenceStore {
  /**
   * The index up to which the store may forget deletions. For an absent key or a prefix it may then report any index up to
   * this one as the last change. It must not report an index before the real last change, or a blocking read would miss that
   * change.
   */
  forgotten = 0;

  mayBeLastChangeOf(key: string, revision: number): boolean {
    const last = this.lastChangeOf(key);
    return revision === last || (this.get(key) === null && revision > last && revision <= this.forgotten);
  }

  mayBeLastChangeUnder(prefix: string, revision: number): boolean {
    const last = this.lastChangeUnder(prefix);
    return revision === last || (revision > last && revision <= this.forgotten);
  }
}
