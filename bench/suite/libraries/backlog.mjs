// The twin of bench/goclients/backlog, which explains the arguments, and fills the topic that this reads.
import { writeSync } from "node:fs";

const [way, address, topic, , group] = process.argv.slice(2);
const [count, , seconds] = process.argv.slice(5).map(Number);
const [messageBytes, numberDigits, clockEvery] = [64, 8, 1024];
const [natsAckEvery, natsAhead] = [1000, 10_000];
let taken = 0;
let began;
let cpu;

function end(code, line) {
  writeSync(code ? 2 : 1, `${line}\n`);
  process.exit(code);
}

/** Checks that each message comes once and in order. It ends the program at the last one, or when the time is up. */
function take(value) {
  let number = 0;
  for (let i = messageBytes - numberDigits; i < messageBytes; i++) number = 10 * number + value[i] - 48;
  if (value.length !== messageBytes || number !== taken) end(1, `message ${taken} is ${Buffer.from(value)}`);
  if (taken++ === 0) [began, cpu] = [performance.now(), process.cpuUsage()];
  if (taken === count || (taken % clockEvery === 0 && performance.now() > began + 1000 * seconds)) {
    const { user, system } = process.cpuUsage(cpu);
    const spent = { seconds: (performance.now() - began) / 1000, cpu: (user + system) / 1e6 };
    end(0, JSON.stringify({ load: "backlog", messages: taken - 1, ...spent }));
  }
}

async function withAyder() {
  const { Client } = await import("ayder");
  for await (const record of new Client(address, { token: "dev" }).consume(topic, group)) take(record.value);
}

async function withKafka() {
  const { Kafka, logLevel } = (await import("kafkajs")).default;
  const consumer = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING }).consumer({ groupId: group });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({
    async eachBatch({ batch }) {
      for (const message of batch.messages) take(message.value);
    },
  });
}

async function withNats() {
  const { connect } = await import("@nats-io/transport-node");
  const { AckPolicy, jetstream, jetstreamManager } = await import("@nats-io/jetstream");
  const connection = await connect({ servers: address });
  const patient = { timeout: 60_000 };
  const config = { durable_name: group, ack_policy: AckPolicy.All, max_ack_pending: 2 * natsAhead };
  await (await jetstreamManager(connection, patient)).consumers.add(topic, config);
  const consumer = await jetstream(connection, patient).consumers.get(topic, group);
  await consumer.consume({
    max_messages: natsAhead,
    callback(message) {
      take(message.data);
      if (taken % natsAckEvery === 0) message.ack();
    },
  });
}

await { ayder: withAyder, kafka: withKafka, nats: withNats }[way]();
