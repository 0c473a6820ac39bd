import type { CallOptions } from "./deadline.js";
import { type Int64, serialisable } from "./values.js";

/** The settings of a new topic. The server chooses those that are left out. */
export interface TopicOptions extends CallOptions {
  partitions?: number;
  /** "rocket" keeps messages only in the leader's memory. */
  mode?: "sealed" | "rocket";
  /** Older messages are deleted. */
  ttlMs?: number;
  /** The oldest messages are deleted from a partition that is larger. */
  maxBytes?: number;
  /** "unfinished" also deletes what all queue groups have finished. */
  retain?: "all" | "unfinished";
  /** Keeps only the newest message of each key. */
  compact?: boolean;
}

/** A topic's own settings, in which 0 means no limit, and what its partitions hold. */
export interface Topic extends Required<Omit<TopicOptions, "partitions" | keyof CallOptions>> {
  name: string;
  partitions: { partition: number; earliestOffset: bigint; nextOffset: bigint; messages: number; bytes: number }[];
}

export interface WireTopic extends Pick<TopicOptions, "retain" | "compact">, Pick<Topic, "mode"> {
  topic: string;
  ttl_ms: Int64;
  max_bytes: Int64;
  partition_list: { partition: number; earliest_offset: Int64; next_offset: Int64; messages: number; bytes: number }[];
}

export function topicFields(
  name: string,
  { partitions, mode, ttlMs, maxBytes, retain, compact }: TopicOptions,
): object {
  return { name, partitions, mode, ttl_ms: ttlMs && Math.ceil(ttlMs), max_bytes: maxBytes, retain, compact };
}

export function toTopic(wire: WireTopic): Topic {
  const { topic: name, mode, retain = "all", compact = false } = wire;
  const partitions = wire.partition_list.map(({ partition, earliest_offset, next_offset, messages, bytes }) =>
    serialisable({
      partition,
      earliestOffset: BigInt(earliest_offset),
      nextOffset: BigInt(next_offset),
      messages,
      bytes,
    }),
  );
  return { name, mode, ttlMs: Number(wire.ttl_ms), maxBytes: Number(wire.max_bytes), retain, compact, partitions };
}
