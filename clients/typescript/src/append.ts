import { Quota } from "./quota.js";
import { Sessions } from "./sessions.js";
import { type Call, pathOf, type Transport } from "./transport.js";
import type { Int64 } from "./values.js";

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

  constructor(readonly transport: Transport) {
    this.quota = new Quota(transport);
  }

  async append(topic: string, body: Uint8Array<ArrayBuffer>, append: Append): Promise<Stored> {
    const { partition, key, after, ...rest } = append;
    const route = partition === undefined ? "key" : undefined;
    const query = { envelope: 1, partition, route, idempotency_key: key, after };
    const path = pathOf(["broker", "topics", topic, "produce-ndjson"], query);
    const call = { method: "POST", path, body, write: true, once: !key, direct: true, ...rest };
    const stored = await this.transport.do(call, toStored);
    if (stored.sealed && !key) this.rocketTopics.delete(topic); // It has been made anew.
    return stored;
  }
}
