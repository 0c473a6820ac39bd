// Compression of batches and pages, and when it pays.
import { join, lengthOf, Pieces } from "./pieces.js";

/** This is also the size of a sample. */
const compressedBytesMin = 4 << 10;
/** A smaller saving is not worth the time for decompressing. */
const shrunkShareMax = 3 / 4;
/** A faster link carries plain bytes about as soon as gzip and gunzip are done. */
const fastBytesPerMs = 25_000;
/** A near server may take this long besides, as for its fsync. */
const latencyMs = 5;
/** So many slow transfers in a row, over this time, are more than a hitch. */
const [slowTransfers, slowMs] = [3, 100];
/** Compression may hide that a link is slow. After this time, plain transfers test it again. */
const compressMs = 30_000;
/** As the count of a page, this would be too high. */
const gzipMagic = [0x1f, 0x8b, 8];
const gzipLevel = 4;

export type Bytes = Uint8Array<ArrayBuffer>;
type Codec = (data: Uint8Array, options: object, done: (error: Error | null, result: Bytes) => void) => void;

const { process } = globalThis as { process?: { getBuiltinModule?(name: "zlib"): Record<"gzip" | "gunzip", Codec> } };

/** It runs on Node's thread pool, and returns to the event loop after each `chunkSize` of output. */
function run(codec: "gzip" | "gunzip", data: Uint8Array, chunkSize: number): Promise<Bytes> {
  return new Promise((resolve, reject) => {
    const zlib = process?.getBuiltinModule?.("zlib");
    if (!zlib) throw new Error("the page is compressed, although that was not asked for");
    zlib[codec](data, { level: gzipLevel, chunkSize }, (error, result) => {
      if (error) reject(error);
      else resolve(new Uint8Array(result.buffer, result.byteOffset, result.length));
    });
  });
}

/** A browser never does, because a gateway's CORS rules may forbid the further headers. */
export const mayCompress = (): boolean => process?.getBuiltinModule !== undefined;

/** Finds out whether one direction of a link is slow. */
export class Bandwidth {
  transferred = 0;
  #slowCount = 0;
  #slowSince = 0;
  #until = -Infinity;

  get needsCompression(): boolean {
    return performance.now() < this.#until && mayCompress();
  }

  /** Is told of a transfer, and how much others have carried `beside` it. Both count expanded bytes. */
  note(bytes: number, ms: number, beside = 0): void {
    this.transferred += bytes;
    if (bytes < compressedBytesMin) return;
    const now = performance.now();
    this.#slowCount = ms > latencyMs + (bytes + beside) / fastBytesPerMs ? this.#slowCount + 1 : 0;
    if (this.#slowCount === 1) this.#slowSince = now;
    if (this.#slowCount >= slowTransfers && now - this.#slowSince >= slowMs) this.#until = now + compressMs;
  }
}

/** Returns nothing unless it saves a quarter. A sample tells that cheaply of random bytes. */
export async function compress(data: Uint8Array): Promise<Bytes | undefined> {
  if (data.length < compressedBytesMin) return undefined;
  if (data.length > 8 * compressedBytesMin && !(await compress(data.subarray(0, compressedBytesMin)))) return undefined;
  const packed = await run("gzip", data, data.length >> 1);
  return packed.length <= data.length * shrunkShareMax ? packed : undefined;
}

/** Content-Encoding does not tell, because fetch leaves that header on a body that it has expanded. */
export function isCompressed(page: Uint8Array[]): boolean {
  if (lengthOf(page) < gzipMagic.length) return false;
  return new Pieces(page).copy(gzipMagic.length).every((byte, i) => byte === gzipMagic[i]);
}

export function expand(page: Uint8Array[]): Promise<Uint8Array> {
  return run("gunzip", join(page), Math.max(compressedBytesMin, 8 * lengthOf(page)));
}
