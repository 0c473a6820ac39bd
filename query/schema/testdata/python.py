"""Writes python.json: messages, and what fastavro and Google's protobuf read from them.

    pip install fastavro protobuf grpcio-tools cramjam zstandard backports.zstd
    python3 python.py [number of random pairs of Avro schemas] > python.json
"""
import base64, datetime as dt, io, itertools, json, pathlib, random, re, sys, tempfile
from decimal import Decimal

import fastavro, grpc_tools
from google.protobuf import json_format, wrappers_pb2  # noqa: F401, the wrappers are packed in an Any
from grpc_tools import protoc

cases = []


def case(name, decode, message, want, writer=None):
    """want is a list of rows, or None if the message is to be skipped."""
    cases.append(dict(name=name, decode=decode, writer=writer, message=message, want=want))


def plain(v):
    if isinstance(v, dt.datetime):
        return re.sub(r"(\.\d*?)0+$", r"\1", v.replace(tzinfo=None).isoformat()) + ("Z" if v.tzinfo else "")
    return f"<{v}>" if isinstance(v, Decimal) else base64.b64encode(v).decode()


def record(*fields, name="R"):
    return dict(type="record", name=name, fields=list(fields))


def field(name, type, **more):
    return dict(name=name, type=type, **more)


def enum(symbols, name="E", **more):
    return dict(type="enum", name=name, symbols=list(symbols), **more)


def logical(name, type="long", **more):
    return dict(type=type, logicalType=name, **more)


def avro(name, writer, reader, *values):
    for v in values:
        b = io.BytesIO()
        fastavro.schemaless_writer(b, writer, v)
        try:
            want = [fastavro.schemaless_reader(io.BytesIO(b.getvalue()), writer, reader)]
        except fastavro.read.SchemaResolutionError:
            want = None
        decode = dict(type="avro", schema_id=1, schema_text=json.dumps(reader or writer))
        case(name, decode, b.getvalue(), want, json.dumps(writer))


times = [dt.datetime(9999, 12, 31, 23, 59, 59, 999000), dt.datetime(1, 1, 1), dt.datetime(1969, 12, 31, 1, 2, 3, 4000)]
utc = [t.replace(tzinfo=dt.timezone.utc) for t in times]
avro("times", logical("timestamp-micros"), None, *utc)
avro("local times", logical("local-timestamp-millis"), None, *times)
avro("millis as micros", logical("timestamp-millis"), logical("timestamp-micros"), *utc)
avro("micros as millis", logical("timestamp-micros"), logical("timestamp-millis"), *utc)
avro("decimals", logical("decimal", "bytes", precision=38, scale=9), None,
     *map(Decimal, ["12345678901234567890123.456789012", "-9007199254.740993001", "19.99"]))
avro("a symbol less", enum("ABC"), enum("CA"), *"ABC")
avro("a default symbol", enum("ABC"), enum("CA", default="A"), "B")
avro("nullable to required", record(field("a", ["null", "int"])), record(field("a", "long")), dict(a=7), dict(a=None))
avro("its own name as alias", record(field("a", "int")), record(field("b", "int", aliases=["b", "a", "a"])), dict(a=7))
avro("another's name as alias", record(field("a", "int"), field("b", "int")),
     record(field("b", "int", aliases=["a"]), field("a", "int")), dict(a=1, b=2))

order = record(field("id", "long"), field("note", "string"))
for codec, count in [("null", 1), ("null", 0), ("null", 3), ("deflate", 3), ("snappy", 3), ("zstandard", 3)]:
    b = io.BytesIO()
    rows = [dict(id=i, note="x" * 20) for i in range(count)]
    fastavro.writer(b, order, rows, codec, sync_interval=30, sync_marker=b"0123456789abcdef")
    case(f"file of {count}, {codec}", dict(type="avro", encoding="container"), b.getvalue(), rows)
newer = record(field("vip", "boolean", default=True), field("id", "double"))
case("file with a reader", dict(type="avro", encoding="container", schema_text=json.dumps(newer)), b.getvalue(),
     list(fastavro.reader(io.BytesIO(b.getvalue()), newer)))

rand, serial = random.Random(1), itertools.count()


def evolved(depth, kinds="scalar scalar enum array map record union"):
    """A writer's type, a reader's, and a function that makes values."""
    kind, name = rand.choice(kinds.split()) if depth else "scalar", f"T{next(serial)}"
    if kind == "scalar":
        w, r, v = rand.choice([("int", "long", -70000), ("int", "float", 3), ("long", "double", 2**40), ("int", "int", 1),
                               ("float", "double", 1.5), ("string", "string", "é"), ("boolean", "boolean", True)])
        return w, r, lambda: v
    if kind == "enum":
        return enum("ABCD", name), enum(rand.sample("ABCDE", 4), name), lambda: rand.choice("ABCD")
    if kind == "record":
        parts = {f"f{i}": evolved(depth - 1) for i in range(rand.randint(1, 4))}
        read = [rand.choice([field(n, p[1]), field("new_" + n, p[1], aliases=[n])])
                for n, p in parts.items() if rand.random() < .8]
        added, _, default = evolved(depth - 1)
        read.append(field("added", added, default=default()))
        rand.shuffle(read)
        return (record(*[field(n, p[0]) for n, p in parts.items()], name=name), record(*read, name=name),
                lambda: {n: p[2]() for n, p in parts.items()})
    w, r, v = evolved(depth - 1, "scalar enum array map record")
    if kind == "array":
        return dict(type=kind, items=w), dict(type=kind, items=r), lambda: [v() for _ in range(rand.randint(0, 2))]
    if kind == "map":
        return dict(type=kind, values=w), dict(type=kind, values=["null", r]), lambda: dict(k=v(), j=v())
    return ["null", w], rand.choice([r, [r, "null"]]), lambda: rand.choice([None, v(), v()])


for i in range(int(sys.argv[1]) if sys.argv[1:] else 15):
    w, r, v = evolved(3, "record")
    avro(f"random {i}", w, r, v())

three = 'syntax = "proto3"; package p;' + "".join(
    f'import "google/protobuf/{f}.proto";' for f in "any duration field_mask struct timestamp".split()
) + """message M { G.Any any = 1; G.Duration took = 2; G.FieldMask mask = 3; optional G.NullValue none = 4;
G.Timestamp at = 5; float price = 6; } message Inner { string user_name = 1; }""".replace("G.", "google.protobuf.")
two = """syntax = "proto2"; message Old { optional int32 a = 1; optional string b = 2; optional int32 c = 3 [default = 7];
optional bool d = 4; }"""
with tempfile.TemporaryDirectory() as d:
    pathlib.Path(d, "three.proto").write_text(three)
    pathlib.Path(d, "two.proto").write_text(two)
    protoc.main(["", f"-I{d}", f"-I{grpc_tools.__path__[0]}/_proto", f"--python_out={d}", "three.proto", "two.proto"])
    sys.path.append(d)
    import three_pb2, two_pb2


def packed(name, **fields):
    return dict(any={"@type": "type.googleapis.com/" + name, **fields})


for name, v in {
    "last time": dict(at="9999-12-31T23:59:59.999999999Z", took="-10.125s", price=19.99),
    "first time": dict(at="0001-01-01T00:00:00Z", mask="user.displayName,photo", none=None, any={}),
    "any": packed("p.Inner", userName="ann"),
    "any in any": packed("p.M", **packed("google.protobuf.Duration", value="9s")),
    "any that is not imported": packed("google.protobuf.StringValue", value="x"),
}.items():
    m = json_format.ParseDict(v, three_pb2.M())
    for encoding, b in dict(binary=m.SerializeToString(), json=json.dumps(v).encode()).items():
        case(f"{name}, {encoding}", dict(type="proto", schema_text=three, message="M", encoding=encoding, apply_defaults=False),
             b, [json_format.MessageToDict(m, preserving_proto_field_name=True)])
case("proto2 defaults", dict(type="proto", schema_text=two, apply_defaults=True), b"",
     [{f: getattr(two_pb2.Old(), f) for f in "abcd"}])

lines = ",\n".join(json.dumps(c, default=plain, separators=",:") for c in cases)
print("[\n" + re.sub(r'"<([-.\d]+)>"', r"\1", lines) + "\n]")
