import { type Data, envelopeFields, type Job, type Message, type Position, toBase64 } from "./values.js";

/** An operation of `atomic`. It is plain data, so an object with any of the server's fields works too. */
export type Op = Record<string, Record<string, unknown>>;

/** Stores a message. */
export function produce(
  topic: string,
  value: Data | null,
  options: Omit<Message, "value"> & { partition?: number; expectedOffset?: bigint } = {},
): Op {
  const { partition, expectedOffset } = options;
  return { produce: { topic, partition, expected_offset: expectedOffset, ...envelopeFields({ ...options, value }) } };
}

/** A key's cas, and the history of the entry that had it. */
type Version = { cas?: bigint; history?: string };

/** An empty history is none. */
const historyField = (history?: string) => (history ? { history } : {});

/** Sets a key. With `cas`, the key must have that one, or for 0n must not exist. */
export function put(namespace: string, key: string, value: Data, options: Version & { ttlMs?: number } = {}): Op {
  const { cas, history, ttlMs } = options;
  const fields = { namespace, key, value_b64: toBase64(value), cas, ttl_ms: ttlMs && Math.ceil(ttlMs) };
  return { put: { ...fields, ...historyField(history) } };
}

/** Deletes a key if it exists. */
function remove(namespace: string, key: string, { cas, history }: Version = {}): Op {
  return { delete: { namespace, key, cas, ...historyField(history) } };
}

export { remove as delete };

/** Requires that a key has this cas, or for 0n that it does not exist. */
export function check(namespace: string, key: string, cas: bigint, { history }: Omit<Version, "cas"> = {}): Op {
  return { check: { namespace, key, cas, ...historyField(history) } };
}

/** Moves a group's offset past a record. It is refused with diverged if that is no longer in the log's history. */
export function commit(group: string, record: Position & { topic: string; history?: string }): Op {
  const { topic, partition, offset, history } = record;
  return { commit: { topic, group, partition, offset: offset + 1n, ...(history && { history }) } };
}

/** Finishes a job, unless it is no longer this worker's. So the other operations take effect once for each job. */
export function ack({ topic, group, receipt }: Job): Op {
  return { ack: { topic, group, receipt } };
}
