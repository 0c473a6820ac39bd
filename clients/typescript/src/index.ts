export type { Submission } from "./batch.js";
export { Failure } from "./batch.js";
export type { FollowOptions, IncrementOptions, ProduceOptions, PutOptions, RequestOptions } from "./client.js";
export { Client } from "./client.js";
export type { BatchOptions, ConsumeOptions, Consumer, GroupConsumer, Pattern, Topics } from "./consumer.js";
export type { CallOptions } from "./deadline.js";
export { AyderError, CasMismatchError, Reject, ServerError, UnavailableError, UncertainError } from "./errors.js";
export * as op from "./op.js";
export type { Producer, ProducerOptions, TopicProducer } from "./producer.js";
export { StoppedError } from "./producer.js";
export type { Handler, WorkOptions } from "./queue.js";
export type { Reset } from "./resets.js";
export type { SQLOptions, SQLParam, SQLResult, SQLStats } from "./sql.js";
export { SQLError, TruncatedError } from "./sql.js";
export type { GetTicket } from "./tickets.js";
export type { Topic, TopicOptions } from "./topics.js";
export type { ClientOptions } from "./transport.js";
export type {
  Abortable,
  Change,
  Data,
  Entry,
  Job,
  Message,
  Outcome,
  Position,
  Produced,
  StoredRecord,
} from "./values.js";
export { makeEntry, makeRecord } from "./values.js";
