import { hasStatus } from "./classify.js";
import { Bandwidth, type Bytes, compress, mayCompress } from "./compression.js";
import type { ServerError } from "./errors.js";
import { type Format, Trial } from "./format.js";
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

/** The format of one batch. Its attempts may differ in that, because deduplication looks only at the key. */
class Upload extends Trial {
  /** The current attempt is lines only as a precaution. */
  #isCautious = false;
  /** Those lines were, so the call goes on in binary. */
  #isTooLarge = false;
  #lines?: Bytes;

  constructor(
    format: Format,
    readonly rows: Rows,
    /** It has no retry. */
    readonly isRisky: boolean,
    readonly mayBeBinary: boolean,
  ) {
    super(format);
  }

  get lines(): Bytes {
    this.#lines ??= this.rows.toLines();
    return this.#lines;
  }

  override choose(): boolean {
    const isPossible = this.mayBeBinary && this.format.allowsBinary && !this.isRefused;
    this.#isCautious = isPossible && !this.#isTooLarge && (this.isRisky || Boolean(this.cause));
    return this.beginAttempt(isPossible && !this.#isCautious);
  }

  override changesFormat(error: unknown, isUncertain: boolean): boolean {
    if (!this.#isCautious || isUncertain || !hasStatus(error, 413)) return super.changesFormat(error, isUncertain);
    this.#isTooLarge = this.rows.length < this.lines.length;
    return this.#isTooLarge;
  }

  protected override mayRefuseFormat(error: ServerError): boolean {
    // Many short messages are smaller as lines.
    if (error.status === 413) return this.rows.count > 1 && this.lines.length < this.rows.length;
    return error.status === 400 || super.mayRefuseFormat(error); // So the server refuses an altered batch.
  }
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
  /** The last response has offered binary batches. A gateway or a mock that does not gets only lines. */
  #isOffered = false;

  constructor(readonly transport: Transport) {
    this.quota = new Quota(transport);
  }

  /**
   * Sends a binary batch once the server has offered that, and otherwise NDJSON. The lines fit into `bytesMax`; tiny
   * messages take more in binary.
   */
  async append(topic: string, rows: Rows, append: Append, bytesMax = Infinity): Promise<Stored> {
    const { partition, key, after, ...rest } = append;
    const { batchFormat, retryForMs } = this.transport;
    const bandwidth = this.#bandwidth;
    const [isOffered, isRisky] = [this.#isOffered, !key || retryForMs <= 0];
    const shrinks = bandwidth.needsCompression || (rows.length > bytesMax && mayCompress());
    const packs = isOffered && batchFormat.allowsBinary && !isRisky && shrinks;
    const packed = packs ? await compress(rows.pack()) : undefined;
    const trial = new Upload(batchFormat, rows, isRisky, isOffered && (packed ?? rows).length <= bytesMax);
    const route = partition === undefined ? "key" : undefined;
    let [bytes, began, transferred] = [0, 0, 0];
    const prepare = () => {
      const format = trial.choose() ? "batch" : undefined;
      const query = { envelope: 1, partition, route, idempotency_key: key, after, format };
      const path = pathOf(["broker", "topics", topic, "produce-ndjson"], query);
      const plain = format ? rows.pack() : trial.lines;
      [bytes, began, transferred] = [plain.length, performance.now(), bandwidth.transferred];
      if (format && packed) return { path, headers: { "Content-Encoding": "gzip" }, body: packed };
      return { path, headers: undefined, body: plain };
    };
    const onReply = (reply: Reply) => {
      bandwidth.note(bytes, performance.now() - began, bandwidth.transferred - transferred);
      this.#isOffered = Boolean(reply.header("accept-post")?.includes(batchType));
      trial.succeeded();
    };
    const call = { method: "POST", write: true, once: !key, direct: true, trial, prepare, onReply, ...rest };
    const stored = await this.transport.do({ ...call, ...prepare() }, toStored);
    if (stored.sealed && !key) this.rocketTopics.delete(topic); // It has been made anew.
    return stored;
  }
}
