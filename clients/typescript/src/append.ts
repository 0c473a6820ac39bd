import { isGatewayError, mayHaveEffect } from "./classify.js";
import { Bandwidth, type Bytes, compress, mayCompress } from "./compression.js";
import { hasCode, refusalIn, ServerError } from "./errors.js";
import { Fallback } from "./fallback.js";
import type { Reply } from "./http.js";
import { Quota } from "./quota.js";
import type { Rows } from "./rows.js";
import { Sessions } from "./sessions.js";
import { type Call, pathOf, type Transport } from "./transport.js";
import type { Int64 } from "./values.js";

const batchType = "application/vnd.ayder.batch";

/** The response to a produce. */
export interface Stored {
  partition: number;
  first_offset: Int64;
  partitions?: number[];
  offsets?: Int64[];
  count: number;
  duplicate?: boolean;
  sealed: boolean;
  durable?: boolean;
}

/** A proxy's answer must not pass for the server's. */
function toStored(stored: Stored): Stored {
  if (!Number.isInteger(stored.partition) && !stored.partitions) throw new TypeError("it has no partition");
  return stored;
}

/** Returns the partition and the offset of one of a request's messages. */
export function placeIn(stored: Stored, index: number): [number, bigint] {
  const offset = stored.offsets?.[index] ?? BigInt(stored.first_offset) + BigInt(index);
  return [stored.partitions?.[index] ?? stored.partition, BigInt(offset)];
}

interface Append extends Pick<Call, "signal" | "deadline" | "session" | "doubt" | "single" | "onFailure" | "refusals"> {
  partition?: number;
  key?: string;
  /** The call with this key must be stored first. */
  after?: string;
}

/** With these, gateways refuse a body for its content. */
const firewallStatuses = [400, 403, 406, 422];

/** Tells whether the last attempt of a binary batch has stored nothing, and NDJSON could succeed. */
function mayRefuseFormat(refusal: unknown, rows: Rows): boolean {
  if (!(refusal instanceof ServerError) || mayHaveEffect(refusal)) return false;
  // Many short messages are smaller as lines.
  if (refusal.status === 413) return rows.count > 1 && rows.toLines().length < rows.length;
  if (refusal.status === 415 || (isGatewayError(refusal) && firewallStatuses.includes(refusal.status))) return true;
  // A proxy, or the program's fetch, can cause the last two.
  return hasCode(refusal, "unknown_parameter", "bad_parameter", "bad_ndjson", "bad_gzip");
}

/** Makes the produces of a client and of its producers. */
export class Appender {
  readonly sessions = new Sessions();
  /** These refuse idempotency keys, so their writes are not repeated after an unknown outcome. */
  readonly rocketTopics = new Set<string>();
  readonly quota: Quota;
  /** Its producers take no more messages. */
  isClosed = false;
  /** It is the first that has stopped. Its flush throws why. */
  stoppedProducer?: { flush(): Promise<void> };
  readonly #bandwidth = new Bandwidth();
  #isOffered = false;
  /** An old follower relays a new leader's offer, and yet refuses binary batches. */
  readonly #onlyLines = new Fallback();

  constructor(readonly transport: Transport) {
    this.quota = new Quota(transport);
  }

  /**
   * Sends a binary batch once the server has offered that, and otherwise NDJSON. A retry may have another format,
   * because deduplication looks only at the key. The lines fit into `bytesMax`; tiny messages take more in binary.
   */
  async append(topic: string, rows: Rows, append: Append, bytesMax = Infinity): Promise<Stored> {
    const isBinary = this.#isOffered && !this.#onlyLines.isActive;
    const shrinks = this.#bandwidth.needsCompression || (rows.length > bytesMax && mayCompress());
    const packed = isBinary && shrinks ? await compress(rows.pack()) : undefined;
    if (!isBinary || (packed ?? rows).length > bytesMax) return this.#post(topic, rows.toLines(), append);
    const shared = { doubt: {}, ...append };
    try {
      return await this.#post(topic, rows.pack(), shared, "batch", packed);
    } catch (error) {
      if (!mayRefuseFormat(refusalIn(error), rows)) throw error;
    }
    const stored = await this.#post(topic, rows.toLines(), shared);
    this.#onlyLines.begin();
    return stored;
  }

  async #post(topic: string, plain: Bytes, append: Append, format?: "batch", packed?: Bytes): Promise<Stored> {
    const { partition, key, after, ...rest } = append;
    const route = partition === undefined ? "key" : undefined;
    const query = { envelope: 1, partition, route, idempotency_key: key, after, format };
    const path = pathOf(["broker", "topics", topic, "produce-ndjson"], query);
    const bandwidth = this.#bandwidth;
    const headers = packed && { "Content-Encoding": "gzip" };
    const [began, transferred] = [performance.now(), bandwidth.transferred];
    const onReply = (reply: Reply) => {
      bandwidth.note(plain.length, performance.now() - began, bandwidth.transferred - transferred);
      this.#isOffered = Boolean(reply.header("accept-post")?.includes(batchType));
    };
    const body = packed ?? plain;
    const call = { method: "POST", path, headers, body, write: true, once: !key, direct: true, onReply, ...rest };
    const stored = await this.transport.do(call, toStored);
    if (stored.sealed && !key) this.rocketTopics.delete(topic); // It has been made anew.
    return stored;
  }
}
