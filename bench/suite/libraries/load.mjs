// The Node side of part_libraries.go, which explains the arguments and the output. load.py is its twin.
const [way, address, topic] = process.argv.slice(2);
const [size, warmup, duration] = process.argv.slice(5).map(Number);
const numbered = (number) => String(number).padStart(64, "0");

class Meter {
  began = performance.now();
  cpu = process.cpuUsage();

  get seconds() {
    return (performance.now() - this.began) / 1000;
  }

  report(load, messages) {
    const { user, system } = process.cpuUsage(this.cpu);
    console.log(JSON.stringify({ load, messages, seconds: this.seconds, cpu: (user + system) / 1e6 }));
  }
}

/** Makes the messages, checks that each comes once and in order, and measures all that follow the warm-up. */
class Tally {
  produced = 0;
  consumed = 0;
  warm = 0;

  *batches() {
    let meter;
    for (const seconds of [warmup, duration]) {
      this.warm = this.produced;
      meter = new Meter();
      while (this.produced === this.warm || meter.seconds < seconds) {
        yield Array.from({ length: size }, (_, i) => numbered(this.produced + i));
        this.produced += size;
      }
    }
    meter.report("produce", this.produced - this.warm);
  }

  count(values) {
    if (!this.meter && this.consumed >= this.warm) [this.meter, this.warm] = [new Meter(), this.consumed];
    for (const value of values) {
      if (value !== numbered(this.consumed)) throw new Error(`message ${this.consumed} is ${value}`);
      this.consumed++;
    }
  }

  finish() {
    if (this.consumed !== this.produced) throw new Error(`${this.consumed} of ${this.produced} messages have come`);
    this.meter?.report("consume", this.consumed - this.warm);
  }
}

async function withAyder(tally) {
  const { Client } = await import("ayder");
  const client = new Client(address, { token: "dev" });
  await client.createTopic(topic, { partitions: 1 });
  for (const values of tally.batches()) {
    const messages = values.map((value) => ({ value }));
    await client.produceBatch(topic, messages);
  }
  for await (const batch of client.batches(topic, topic, { size, untilEnd: true })) {
    tally.count(batch.map((record) => record.text));
  }
  tally.finish();
}

async function withNats(tally) {
  const { connect } = await import("@nats-io/transport-node");
  const { AckPolicy, jetstream, jetstreamManager } = await import("@nats-io/jetstream");
  const connection = await connect({ servers: address });
  const patient = { timeout: 60_000 };
  const [stream, manager] = [jetstream(connection, patient), await jetstreamManager(connection, patient)];
  await manager.streams.add({ name: topic, subjects: [topic], allow_atomic: way === "nats-atomic" });
  for (const values of tally.batches()) {
    if (way === "nats") {
      await Promise.all(values.map((value) => stream.publish(topic, value)));
      continue;
    }
    const batch = await stream.startBatch(topic, values[0]);
    for (const value of values.slice(1, -1)) batch.add(topic, value);
    await batch.commit(topic, values.at(-1), patient);
  }
  await manager.consumers.add(topic, { durable_name: topic, ack_policy: AckPolicy.All });
  const consumer = await stream.consumers.get(topic, topic);
  let batch = [];
  for await (const message of await consumer.consume({ max_messages: 1000 })) {
    if (batch.push(message) < size) continue;
    tally.count(batch.map((each) => each.string()));
    await message.ackAck(patient);
    if (tally.consumed >= tally.produced) break;
    batch = [];
  }
  tally.finish();
  await connection.close();
}

await { ayder: withAyder, nats: withNats, "nats-atomic": withNats }[way](new Tally());
