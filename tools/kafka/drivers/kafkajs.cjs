// Drives kafkajs. See ../doc.go.
const { Kafka, CompressionTypes, CompressionCodecs, ConfigResourceTypes, logLevel } = require('kafkajs')

const [command, addr, topic, last] = process.argv.slice(2)
const kafka = new Kafka({ brokers: [addr], logLevel: logLevel.NOTHING })

async function consume(groupId, each) {
  const c = kafka.consumer({ groupId, sessionTimeout: 6000, heartbeatInterval: 500, maxWaitTimeInMs: 500 })
  await c.connect()
  await c.subscribe({ topic, fromBeginning: true })
  await c.run({ eachMessage: async ({ message }) => each(message) })
  return c
}

async function basics(timeMs) {
  CompressionCodecs[CompressionTypes.Snappy] = require('kafkajs-snappy')
  // The packages that kafkajs names for LZ4 and zstd need a C compiler and Node's headers. These do not.
  const codec = (library) => () => ({ compress: (encoder) => Buffer.from(library.compress(encoder.buffer)) })
  CompressionCodecs[CompressionTypes.LZ4] = codec(require('lz4js'))
  const zstd = require('@bokuweb/zstd-wasm')
  await zstd.init()
  CompressionCodecs[CompressionTypes.ZSTD] = codec(zstd)
  const admin = kafka.admin()
  const p = kafka.producer({ idempotent: true })
  await admin.connect()
  await admin.createTopics({ topics: [{ topic, numPartitions: 1 }] })
  await p.connect()
  for (let compression = 0; compression < 5; compression++) {
    const messages = Array.from({ length: 20 }, (_, i) => {
      const n = 20 * compression + i
      const value = i === 2 ? null : i === 3 ? '' : `v${n}` + 'x'.repeat(100)
      return { key: i === 1 ? null : `k${n}`, value, timestamp: timeMs + n, headers: { h: ['a', 'b'] } }
    })
    await p.send({ topic, compression, messages })
  }
  let c
  await new Promise((done) => {
    c = consume(topic, (m) => {
      console.log([m.offset, m.timestamp, `${m.key}`, `${m.value}`, ...m.headers.h.map((v) => `h=${v}`)].join('|'))
      if (m.offset === '99') done()
    })
  })
  await (await c).disconnect()
  console.log('time', (await admin.fetchTopicOffsetsByTimestamp(topic, timeMs + 31))[0].offset)

  await admin.createPartitions({ topicPartitions: [{ topic, count: 3 }] })
  console.log('partitions', (await admin.fetchTopicMetadata({ topics: [topic] })).topics[0].partitions.length)
  const resource = { type: ConfigResourceTypes.TOPIC, name: topic }
  await admin.alterConfigs({ resources: [{ ...resource, configEntries: [{ name: 'retention.ms', value: '3600000' }] }] })
  const described = await admin.describeConfigs({ resources: [{ ...resource, configNames: ['retention.ms'] }] })
  console.log('retention', described.resources[0].configEntries[0].configValue)
  await admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '5' }] })
  console.log('start', (await admin.fetchTopicOffsets(topic)).find((o) => o.partition === 0).low)
  await admin.deleteTopics({ topics: [topic] })
  console.log('listed', (await admin.listTopics()).includes(topic))
  await Promise.all([p.disconnect(), admin.disconnect()])
}

if (command === 'member') consume(last, (m) => console.log(`${m.value}`))
else basics(Number(last))
