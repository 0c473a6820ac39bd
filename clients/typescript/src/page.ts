import { join, Pieces } from "./pieces.js";
import { nameOf, type Offset, type Run, type TopicPartition } from "./progress.js";
import type { WireResets } from "./resets.js";
import type { Body } from "./transport.js";
import { type Int64, parseBytes, recordOf, type StoredRecord, toHeaders, toRecord, type WireRecord } from "./values.js";

const binaryType = "application/vnd.ayder.page";
/** The Accept header of a poll. Older servers answer JSON. */
export const pageTypes = `${binaryType}, application/json;q=0.9`;

// A binary page has a head, the messages' bytes, a row for each message, and then JSON.
const headBytes = 8;
const rowBytes = 32;
const [tsAt, keyLengthAt, valueLengthAt, extraLengthAt, flagsAt] = [8, 16, 20, 24, 28];
const [hasKey, isNull] = [1, 2];

export interface Assignment {
  generation: Int64;
  revoked?: TopicPartition[];
}

/** What a poll has brought. */
export interface Page extends Assignment, WireResets {
  runs: Run[];
  truncated: boolean;
  /** The next poll of the series names this. */
  token?: string;
}

interface WirePartition extends TopicPartition {
  next_offset: Int64;
  committed_offset: Int64 | null;
  history?: string;
  /** Only a binary page has it. */
  count?: number;
}

interface WirePage extends Assignment, WireResets {
  messages: (WireRecord & TopicPartition)[];
  partitions: WirePartition[];
  truncated: boolean;
  page?: string;
}

export function toPage({ type, pieces }: Body): Page {
  return type?.startsWith(binaryType) ? fromBinary(pieces) : fromJSON(parseBytes(join(pieces)));
}

function pageOf({ generation, revoked, resets, truncated, page }: WirePage, runs: Run[]): Page {
  return { generation, revoked, resets, truncated, token: page, runs };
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
  return pageOf(wire, [...runs.values()]);
}

class JSONRun implements Run {
  readonly next: Offset;
  readonly committed: bigint;
  readonly messages: WireRecord[] = [];
  #read = 0;

  constructor(entry: WirePartition) {
    this.next = nextOf(entry);
    this.committed = BigInt(entry.committed_offset ?? 0);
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

function fromBinary(pieces: Uint8Array[]): Page {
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
  return pageOf(wire, runs);
}

/** It makes each record only when that is yielded, so that the garbage collector seldom has to move one. */
class BinaryRun implements Run {
  readonly next: Offset;
  readonly committed: bigint;
  readonly count: number;
  readonly first: bigint;
  readonly #rows: DataView;
  /** The next message has its row and its bytes here. */
  #row: number;
  readonly #bytes: Pieces;

  constructor(entry: WirePartition, rows: DataView, row: number, bytes: Pieces) {
    this.next = nextOf(entry);
    this.committed = BigInt(entry.committed_offset ?? 0);
    this.count = entry.count ?? 0;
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
    const headers = extraLength > 0 ? toHeaders(parseBytes(this.#bytes.copy(extraLength))) : {};
    const tsMs = rows.getUint32(row + tsAt, true) + rows.getUint32(row + tsAt + 4, true) * 2 ** 32;
    return recordOf(this.next, rows.getBigUint64(row, true), tsMs, key, value, headers);
  }
}
