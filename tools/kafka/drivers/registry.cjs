// Encodes and decodes with @kafkajs/confluent-schema-registry, which fetches a schema and its imports as text.
//
// Usage: registry.cjs REGISTRY_URL TOKEN TOPIC_PREFIX, after registry.py.

const assert = require('node:assert');
const { SchemaRegistry, SchemaType } = require('@kafkajs/confluent-schema-registry');

const [host, password, prefix] = process.argv.slice(2);

// registry returns a client whose cache is empty.
const registry = () => new SchemaRegistry({ host, auth: { username: 'ayder', password } });

async function roundTrip(id, value) {
  const got = await registry().decode(await registry().encode(id, value));
  assert.deepStrictEqual(JSON.parse(JSON.stringify(got)), value);
}

async function withImport(type, name, imported, main) {
  await registry().register({ type, schema: imported }, { subject: name });
  const references = [{ name, subject: name, version: 1 }];
  const { id } = await registry().register({ type, schema: main, references }, { subject: `uses-${name}` });
  await roundTrip(id, { to: { city: 'Oslo' } });
}

async function main() {
  await withImport(SchemaType.PROTOBUF, 'place.proto', 'syntax = "proto3"; package js; message Place { string city = 1; }',
    'syntax = "proto3"; package js; import "place.proto"; message Trip { Place to = 1; }');
  await withImport(SchemaType.JSON, 'place.json', JSON.stringify({ $id: 'place.json', type: 'object' }),
    JSON.stringify({ type: 'object', properties: { to: { $ref: 'place.json' } } }));
  // Python has registered this one as a descriptor.
  await roundTrip(await registry().getLatestSchemaId(`${prefix}tags-value`), { tags: { a: 1 } });
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
