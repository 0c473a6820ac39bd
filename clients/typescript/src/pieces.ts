/** Reads a body in the pieces in which it has come. To join them first would copy a large page once more. */
export class Pieces {
  readonly #all: Uint8Array[];
  #index = 0;
  #piece: Uint8Array;
  #at = 0;

  /** It begins after `skipped` bytes. */
  constructor(all: Uint8Array[], skipped = 0) {
    this.#all = all;
    this.#piece = all[0] ?? new Uint8Array();
    this.#at = skipped;
    while (this.#at > this.#piece.length) this.#advance();
  }

  #advance(): void {
    const next = this.#all[++this.#index];
    if (!next) throw new SyntaxError("the response is cut short");
    this.#at -= this.#piece.length;
    this.#piece = next;
  }

  /**
   * Returns the next bytes in an array of their own. A view would keep a whole piece in memory, and show it to a
   * program that uses the array's `buffer`.
   */
  copy(length: number): Uint8Array {
    const from = this.#at;
    this.#at += length;
    if (this.#at <= this.#piece.length) return this.#piece.slice(from, this.#at);
    const bytes = new Uint8Array(length);
    bytes.set(this.#piece.subarray(from));
    while (this.#at > this.#piece.length) {
      this.#advance();
      bytes.set(this.#piece.subarray(0, this.#at), length - this.#at);
    }
    return bytes;
  }

  /** Is like `copy`, for bytes that nobody keeps. */
  view(length: number): Uint8Array {
    if (this.#at + length > this.#piece.length) return this.copy(length);
    this.#at += length;
    return this.#piece.subarray(this.#at - length, this.#at);
  }
}

export function lengthOf(pieces: Uint8Array[]): number {
  return pieces.reduce((sum, piece) => sum + piece.length, 0);
}

/** Returns all bytes from a position on. */
export function join(pieces: Uint8Array[], from = 0): Uint8Array {
  return new Pieces(pieces, from).copy(lengthOf(pieces) - from);
}

/** Returns the bytes from one position up to another, without a copy. */
export function between(pieces: Uint8Array[], from: number, to: number): Uint8Array[] {
  const part: Uint8Array[] = [];
  let at = 0;
  for (const piece of pieces) {
    if (at < to && at + piece.length > from) part.push(piece.subarray(Math.max(0, from - at), to - at));
    at += piece.length;
  }
  return part;
}
