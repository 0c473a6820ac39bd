import { expand, isCompressed } from "./compression.js";
import { UndecodableError } from "./format.js";
import { between, join, lengthOf, Pieces } from "./pieces.js";
import { nameOf, type Offset, type TopicPartition } from "./progress.js";
import type { WireResets } from "./resets.js";
import {
  extraLengthAt,
  flagsAt,
  hasBinaryExtra,
  hasKey,
  headBytes,
  headersIn,
  isNull,
  keyLengthAt,
  rowBytes,
  tsAt,
  valueLengthAt,
} from "./rows.js";
import { type Int64, parseBytes, recordOf, type StoredRecord, toHeaders, toRecord, type WireRecord } from "./values.js";

const binaryType = "application/vnd.ayder.page";
/** The Accept header of a poll. */
export const pageTypes = `${binaryType};extra=binary, application/json;q=0.9`;

/** In a stream, each page follows its size and when it was sent. */
const frameHeadBytes = 8;
/** The byte above names the codec. */
const sentMsMask = 0xffffff;

/** A page, and how it has come. */
interface Frame {
  page: Page;
  /** This is its expanded size. */
  bytes: number;
  /** So many bytes have come for it, and the last this long after the first. */
  wireBytes: number;
  wireMs: number;
}

/** One partition's part of a page. */
interface Run {
  /** It ends here, which can be beyond its last message, as in a compacted topic. */
  readonly next: Offset;
  /** This is only a lower bound of the group's offset, because --commit-is last takes 1 off. */
  readonly committed: bigint;
  /** The offset of its first message, or else of its end. */
  readonly first: bigint;
  readonly count: number;
  /** It is new to the series that the page goes on in. */
  readonly isAdded: boolean;
  /** Returns the next of its records. */
  read(): StoredRecord;
}

interface WirePartition extends TopicPartition {
  next_offset: Int64;
  committed_offset: Int64 | null;
  history?: string;
  /** Only a binary page has it. */
  count?: number;
  added?: boolean;
}

interface WirePage extends WireResets {
  generation: Int64;
  revoked?: TopicPartition[];
  removed?: TopicPartition[];
  messages: (WireRecord & TopicPartition)[];
  partitions: WirePartition[];
  truncated: boolean;
  page?: string;
}

/** What a poll has brought. */
export class Page implements WireResets {
  readonly generation: bigint;
  readonly revoked: TopicPartition[];
  /** These have left the series with their topics. */
  readonly removed: TopicPartition[];
  readonly resets: WireResets["resets"];
  readonly truncated: boolean;
  /** The next poll of the series names this. */
  readonly token?: string;
  readonly arrivedAt = performance.now();
  /** It goes on after the page before, and lists only the partitions that have moved. */
  continues = false;
  /** So many messages have not been taken. */
  left: number;
  /** The last message was taken from this run, which has so many more. */
  #run = -1;
  #leftInRun = 0;

  constructor(
    wire: WirePage,
    readonly runs: Run[],
    readonly isBinary: boolean,
    readonly sentMs: number,
  ) {
    this.generation = BigInt(wire.generation);
    this.revoked = wire.revoked ?? [];
    this.removed = wire.removed ?? [];
    this.resets = wire.resets;
    this.truncated = wire.truncated;
    this.token = wire.page;
    this.left = runs.reduce((sum, run) => sum + run.count, 0);
  }

  /** Returns the next message. One must be left. */
  take(): StoredRecord {
    while (this.#leftInRun === 0) this.#leftInRun = (this.runs[++this.#run] as Run).count;
    this.#leftInRun--;
    this.left--;
    return (this.runs[this.#run] as Run).read();
  }
}

/** Tells by its Content-Type whether a response may have several pages. */
export function isStream(type: string | null): boolean {
  return Boolean(type?.startsWith(`${binaryType}s`));
}

/** Yields the pages of a response as they arrive. It yields at least one, or throws. */
export async function* pagesIn(body: AsyncIterable<Uint8Array>, type: () => string | null): AsyncGenerator<Frame> {
  let pieces: Uint8Array[] = [];
  let [bytes, count, beganAt] = [0, 0, 0];
  const toFrame = async (type: string | null, wire: Uint8Array[], sentMs: number): Promise<Frame> => {
    const wireMs = performance.now() - beganAt;
    try {
      const plain = isCompressed(wire) ? [await expand(wire)] : wire;
      const page = type?.startsWith(binaryType) ? fromBinary(plain, sentMs) : fromJSON(parseBytes(join(plain)));
      return { page, bytes: lengthOf(plain), wireBytes: lengthOf(wire), wireMs };
    } catch (cause) {
      throw new UndecodableError(cause);
    }
  };
  for await (const piece of body) {
    if (bytes === 0) beganAt = performance.now();
    pieces.push(piece);
    bytes += piece.length;
    while (bytes >= frameHeadBytes && isStream(type())) {
      const head = new DataView(new Pieces(pieces).copy(frameHeadBytes).buffer);
      const end = frameHeadBytes + head.getUint32(0, true);
      if (bytes < end) break;
      yield toFrame(binaryType, between(pieces, frameHeadBytes, end), head.getUint32(4, true) & sentMsMask);
      beganAt = performance.now();
      pieces = between(pieces, end, bytes);
      bytes -= end;
      count++;
    }
  }
  if (!isStream(type())) yield toFrame(type(), pieces, 0);
  else if (bytes > 0 || count === 0) throw new Error("the response is cut short");
}

function nextOf({ topic, partition, next_offset, history }: WirePartition): Offset {
  return { topic, partition, offset: BigInt(next_offset), history };
}

function fromJSON(wire: WirePage): Page {
  const runs = new Map(wire.partitions.map((p) => [nameOf(p), new JSONRun(p)]));
  let run: JSONRun | undefined;
  for (const message of wire.messages) {
    const { topic, partition, offset } = message;
    if (run?.next.partition !== partition || run.next.topic !== topic) {
      const unlisted = { topic, partition, next_offset: String(BigInt(offset) + 1n), committed_offset: null };
      run = runs.get(nameOf(message)) ?? new JSONRun(unlisted);
      runs.set(nameOf(message), run);
    }
    run.messages.push(message);
  }
  return new Page(wire, [...runs.values()], false, 0);
}

class JSONRun implements Run {
  readonly next: Offset;
  readonly committed: bigint;
  readonly isAdded: boolean;
  readonly messages: WireRecord[] = [];
  #read = 0;

  constructor(entry: WirePartition) {
    this.next = nextOf(entry);
    this.committed = BigInt(entry.committed_offset ?? 0);
    this.isAdded = entry.added === true;
  }

  get count(): number {
    return this.messages.length;
  }

  get first(): bigint {
    return BigInt(this.messages[0]?.offset ?? this.next.offset);
  }

  read(): StoredRecord {
    return toRecord(this.next.topic, this.messages[this.#read++] as WireRecord, this.next.history);
  }
}

function fromBinary(pieces: Uint8Array[], sentMs: number): Page {
  const head = new DataView(new Pieces(pieces).copy(headBytes).buffer);
  const rowsEnd = rowBytes * head.getUint32(0, true);
  const bytesEnd = headBytes + head.getUint32(4, true);
  const tail = join(pieces, bytesEnd);
  const rows = new DataView(tail.buffer, 0, rowsEnd);
  const wire = parseBytes<WirePage>(tail.subarray(rowsEnd));
  let [row, at] = [0, headBytes];
  const runs = wire.partitions.map((entry) => {
    const run = new BinaryRun(entry, rows, row, new Pieces(pieces, at));
    for (const end = row + rowBytes * run.count; row < end; row += rowBytes) {
      at += rows.getUint32(row + keyLengthAt, true);
      at += rows.getUint32(row + valueLengthAt, true);
      at += rows.getUint32(row + extraLengthAt, true);
    }
    return run;
  });
  if (row !== rowsEnd || at !== bytesEnd) throw new SyntaxError("the lengths in a binary page do not add up");
  return new Page(wire, runs, true, sentMs);
}

/** They come in JSON if a gateway has cut the parameters off Accept. */
function headersOf(extra: Uint8Array, flags: number): Record<string, Uint8Array> {
  return flags & hasBinaryExtra ? headersIn(extra, flags) : toHeaders(parseBytes(extra));
}

/** It makes each record only when that is yielded, so that the garbage collector seldom has to move one. */
class BinaryRun implements Run {
  readonly next: Offset;
  readonly committed: bigint;
  readonly count: number;
  readonly first: bigint;
  readonly isAdded: boolean;
  readonly #rows: DataView;
  /** The next message has its row and its bytes here. */
  #row: number;
  readonly #bytes: Pieces;

  constructor(entry: WirePartition, rows: DataView, row: number, bytes: Pieces) {
    this.next = nextOf(entry);
    this.committed = BigInt(entry.committed_offset ?? 0);
    this.count = entry.count ?? 0;
    this.isAdded = entry.added === true;
    this.first = this.count > 0 ? rows.getBigUint64(row, true) : this.next.offset;
    this.#rows = rows;
    this.#row = row;
    this.#bytes = bytes;
  }

  read(): StoredRecord {
    const rows = this.#rows;
    const row = this.#row;
    this.#row += rowBytes;
    const flags = rows.getUint32(row + flagsAt, true);
    const key = flags & hasKey ? this.#bytes.copy(rows.getUint32(row + keyLengthAt, true)) : null;
    const value = flags & isNull ? null : this.#bytes.copy(rows.getUint32(row + valueLengthAt, true));
    const extraLength = rows.getUint32(row + extraLengthAt, true);
    const headers = extraLength > 0 ? headersOf(this.#bytes.view(extraLength), flags) : {};
    const tsMs = rows.getUint32(row + tsAt, true) + rows.getUint32(row + tsAt + 4, true) * 2 ** 32;
    return recordOf(this.next, rows.getBigUint64(row, true), tsMs, key, value, headers);
  }
}
