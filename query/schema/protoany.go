package schema

import (
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"ayder/query"
)

// protoTypes finds the types of a schema, and the well-known ones whether it imports them or not.
type protoTypes struct{ *dynamicpb.Types }

func (t protoTypes) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	found, err := t.Types.FindMessageByURL(url)
	if err != nil && strings.HasPrefix(url[strings.LastIndexByte(url, '/')+1:], "google.protobuf.") {
		return protoregistry.GlobalTypes.FindMessageByURL(url)
	}
	return found, err
}

// anyParts are the two fields of an Any.
func anyParts(m protoreflect.Message) (url, content []byte) {
	fields := m.Descriptor().Fields()
	return []byte(m.Get(fields.ByNumber(1)).String()), m.Get(fields.ByNumber(2)).Bytes()
}

// unpack is the message in an Any, nil if there is none. All of a tree's together have the bounds of one message.
func (t *protoTree) unpack(m protoreflect.Message) protoreflect.Message {
	inner, done := t.unpacked[m]
	if done || t.anyDepth > anyDepthMax {
		return inner
	}
	url, content := anyParts(m)
	if found, err := t.types.FindMessageByURL(string(url)); err == nil {
		var w protoWalk
		ok := w.run(t.tableOf(found.Descriptor()), nil, content, nil)
		t.values, t.choices = t.values+w.values, t.choices+w.choices
		if ok && t.values <= treeValuesMax && t.choices <= treeChoicesMax {
			inner, _ = makeTree(found.Descriptor(), content)
		}
	}
	if t.unpacked == nil {
		t.unpacked = map[protoreflect.Message]protoreflect.Message{}
	}
	t.unpacked[m] = inner
	return inner
}

// inAny sets what paths lead to inside an Any. Its own fields are there too, unless the packed message hides them.
func (t *protoTree) inAny(m protoreflect.Message, paths *query.PathTree) {
	t.anyDepth++
	defer func() { t.anyDepth-- }()
	own := t.tableOf(m.Descriptor())
	inner := t.unpack(m)
	table := new(protoMessage)
	if inner != nil {
		table = t.tableOf(inner.Descriptor())
	}
	for _, child := range paths.Children {
		switch name := child.Name; {
		case name == "@type":
			t.field(m, own.field(1), child)
		case table.known != ordinary && name == "value":
			t.message(inner, child)
		case table.known == ordinary && table.named[name] != nil:
			t.field(inner, table.named[name], child)
		case own.named[name] != nil:
			t.field(m, own.named[name], child)
		}
	}
}

// renderAny appends a google.protobuf.Any. As in Protobuf's JSON, the packed message's fields stand beside @type, and a
// well-known type with a form of its own is in the member value. That member has the raw bytes if the schema lacks the
// type or they do not decode.
func (t *protoTree) renderAny(b []byte, m protoreflect.Message) []byte {
	url, content := anyParts(m)
	if len(url)+len(content) == 0 {
		return append(b, "{}"...)
	}
	t.anyDepth++
	defer func() { t.anyDepth-- }()
	b = append(query.StringValue(url).AppendJSON(append(b, `{"@type":`...)), ',')
	switch inner := t.unpack(m); {
	case inner == nil:
		b = query.BytesValue(content).AppendJSON(append(b, `"value":`...))
	case t.tableOf(inner.Descriptor()).known != ordinary:
		b = t.render(append(b, `"value":`...), inner)
	default:
		b = t.renderFields(b, inner)
	}
	return closed(b, '}')
}
