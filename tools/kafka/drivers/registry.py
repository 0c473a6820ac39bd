"""Sends records through Confluent's serializers of all three kinds, and reads them back with its deserializers.

Usage: registry.py BOOTSTRAP REGISTRY_URL TOKEN TOPIC_PREFIX
"""

import json
import sys
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format

bootstrap, url, token, prefix = sys.argv[1:]
kafka = {
    "bootstrap.servers": bootstrap,
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "PLAIN",
    "sasl.username": "ayder",
    "sasl.password": token,
}


def registry() -> SchemaRegistryClient:
    """Returns a client whose cache is empty."""
    return SchemaRegistryClient({"url": url, "basic.auth.user.info": "ayder:" + token})


def round_trip(topic: str, serialize: Any, deserialize: Any, value: Any) -> None:
    context = SerializationContext(prefix + topic, MessageField.VALUE)
    producer, offsets = Producer(kafka), []
    producer.produce(
        context.topic, serialize(value, context), partition=0, on_delivery=lambda _, m: offsets.append(m.offset())
    )
    producer.flush()
    consumer = Consumer({**kafka, "group.id": "g", "enable.auto.commit": False, "fetch.wait.max.ms": 10})
    consumer.assign([TopicPartition(context.topic, 0, offsets[0])])
    got = deserialize(consumer.consume(1)[0].value(), context)
    consumer.close()
    assert got == value, (got, value)


def avro() -> None:
    def order(*more: dict[str, Any]) -> Schema:
        fields = [{"name": "to", "type": "shop.Address"}, *more]
        text = json.dumps({"type": "record", "name": "Order", "namespace": "shop", "fields": fields})
        return Schema(text, "AVRO", [SchemaReference("shop.Address", "address", 1)])

    address = {"type": "record", "name": "shop.Address", "fields": [{"name": "city", "type": "string"}]}
    registry().register_schema("address", Schema(json.dumps(address), "AVRO"))
    value = {"to": {"city": "Oslo"}}
    for conf in ({}, {"auto.register.schemas": False}, {"auto.register.schemas": False, "use.latest.version": True}):
        round_trip("avro", AvroSerializer(registry(), order(), conf=conf), AvroDeserializer(registry()), value)
    newer = AvroSerializer(registry(), order({"name": "n", "type": "int", "default": 0}))
    round_trip("avro", newer, AvroDeserializer(registry()), {**value, "n": 1})
    try:
        round_trip("avro", AvroSerializer(registry(), order({"name": "m", "type": "int"})), None, {**value, "m": 1})
        raise AssertionError("an incompatible schema was registered")
    except SchemaRegistryError as e:
        assert (e.http_status_code, e.error_code) == (409, 40901), e


ADDRESS = """name: "common/address.proto" package: "shop" syntax: "proto3" dependency: "google/type/date.proto"
    message_type { name: "Address"
        field { name: "city" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
        field { name: "valid_from" number: 2 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".google.type.Date" }
    }"""
ORDER = """name: "order.proto" package: "shop" syntax: "proto3"
    dependency: "common/address.proto" dependency: "google/protobuf/timestamp.proto"
    message_type { name: "First" }
    message_type { name: "Orders" nested_type { name: "Order"
        field { name: "to" number: 1 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".shop.Address" }
        field { name: "at" number: 2 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" }
    }}"""
ORDER_TEXT = """syntax = "proto3"; package shop;
    import "common/address.proto"; import "google/protobuf/timestamp.proto";
    message First {}
    message Orders { message Order { Address to = 1; google.protobuf.Timestamp at = 2; } }"""
TAGS = """name: "tags.proto" package: "shop" syntax: "proto3"
    message_type { name: "Tagged"
        field { name: "tags" number: 1 label: LABEL_REPEATED type: TYPE_MESSAGE type_name: ".shop.Tagged.TagsEntry" }
        nested_type { name: "TagsEntry" options { map_entry: true }
            field { name: "key" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
            field { name: "value" number: 2 label: LABEL_OPTIONAL type: TYPE_INT32 }
    }}"""


def protobuf() -> None:
    pool = descriptor_pool.Default()
    for text in (ADDRESS, ORDER, TAGS):
        pool.AddSerializedFile(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()).SerializeToString())
    order = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Orders.Order"))
    value = order(to={"city": "Oslo", "valid_from": {"year": 2020}}, at={"seconds": 1})

    def send(topic: str, conf: dict[str, Any]) -> None:
        serializer = ProtobufSerializer(order, registry(), conf)
        round_trip(topic, serializer, ProtobufDeserializer(order, None, registry()), value)

    send("proto", {})
    # Java registers the same file as text, and Python finds it.
    references = [SchemaReference("common/address.proto", "common/address.proto", 1)]
    registry().register_schema(prefix + "text-value", Schema(ORDER_TEXT, "PROTOBUF", references))
    send("text", {"auto.register.schemas": False})
    # With the latest version the client fetches the imports too, but handles only messages at the top level.
    first = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.First"))
    latest = ProtobufSerializer(first, registry(), {"auto.register.schemas": False, "use.latest.version": True})
    round_trip("text", latest, ProtobufDeserializer(first, None, registry()), first())
    # A serializer and a deserializer that share a client share what the registration was answered with.
    tagged, shared = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Tagged")), registry()
    round_trip("tags", ProtobufSerializer(tagged, shared), ProtobufDeserializer(tagged, None, shared), tagged())


def json_schema() -> None:
    def order(**more: Any) -> Schema:
        properties = {"to": {"$ref": "address.json"}, **more}
        text = json.dumps({"title": "Order", "type": "object", "properties": properties, "additionalProperties": False})
        return Schema(text, "JSON", [SchemaReference("address.json", "address.json", 1)])

    def send(schema: Schema, value: Any, conf: Any = None) -> None:
        deserializer = JSONDeserializer(None, schema_registry_client=registry())
        round_trip("json", JSONSerializer(schema, registry(), conf=conf), deserializer, value)

    address = {"type": "object", "properties": {"city": {"type": "string"}}}
    registry().register_schema("address.json", Schema(json.dumps(address), "JSON"))
    value = {"to": {"city": "Oslo"}}
    for conf in ({}, {"auto.register.schemas": False}, {"auto.register.schemas": False, "use.latest.version": True}):
        send(order(), value, conf)
    send(order(n={"type": "integer"}), {**value, "n": 1})
    try:
        send(order(n={"type": "string"}), value)
        raise AssertionError("an incompatible schema was registered")
    except SchemaRegistryError as e:
        assert (e.http_status_code, e.error_code) == (409, 40901), e


def administer() -> None:
    client, subject = registry(), prefix + "avro-value"
    assert client.get_versions(subject) == [1, 2]
    assert not client.test_compatibility(subject, Schema('"int"', "AVRO"))
    client.set_compatibility(subject, "NONE")
    assert client.get_compatibility(subject) == "NONE"
    assert client.test_compatibility_all_versions(subject, Schema('"int"', "AVRO"))
    assert client.delete_version(subject, 2) == 2
    assert client.delete_subject(subject) == [1]
    assert client.delete_subject(subject, permanent=True) == [1, 2]
    assert subject not in client.get_subjects(deleted=True)


avro()
protobuf()
json_schema()
administer()
