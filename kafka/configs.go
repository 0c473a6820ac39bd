package kafka

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/engine"
)

// The topic configs that have an effect.
const (
	retentionMs     = "retention.ms"
	retentionBytes  = "retention.bytes"
	cleanupPolicy   = "cleanup.policy"
	tombstoneMs     = "delete.retention.ms"
	minLagMs        = "min.compaction.lag.ms"
	maxLagMs        = "max.compaction.lag.ms"
	dirtyRatio      = "min.cleanable.dirty.ratio"
	maxMessageBytes = "max.message.bytes"
	minInSync       = "min.insync.replicas"
	timeBeforeMs    = "message.timestamp.before.max.ms"
	timeAfterMs     = "message.timestamp.after.max.ms"
	timeEitherMs    = "message.timestamp.difference.max.ms"
)

// unlimited is stored for Kafka's -1. A policy of 0 would mean that of all topics.
const unlimited = 1<<53 - 1

const longMax = "9223372036854775807"

// config defines a topic config.
type config struct {
	kind         kmsg.ConfigType
	defaultValue string   // the default; without one, it is described only where it is set
	least        int64    // of a number
	only         []string // the values that it or its items may have; nil: any
}

func long(preset string, least int64) config { return config{kmsg.ConfigTypeLong, preset, least, nil} }

func short(preset string, least int64) config { return config{kmsg.ConfigTypeInt, preset, least, nil} }

func word(preset string, only ...string) config {
	return config{kmsg.ConfigTypeString, preset, 0, only}
}

func flag(preset string) config {
	return config{kmsg.ConfigTypeBoolean, preset, 0, []string{"true", "false"}}
}

// configs is all that a topic can have.
var configs = map[string]config{
	retentionMs: long("-1", -1), retentionBytes: long("-1", -1),
	cleanupPolicy: {kmsg.ConfigTypeList, "delete", 0, []string{"compact", "delete"}},
	tombstoneMs:   long("86400000", 0), minLagMs: long("0", 0), maxLagMs: long(longMax, 1),
	dirtyRatio:      {kind: kmsg.ConfigTypeDouble, defaultValue: "0.5"},
	maxMessageBytes: short("", 0), minInSync: short("", 1), // the server's settings and size give their defaults
	timeBeforeMs: long(longMax, 0), timeAfterMs: long(longMax, 0), timeEitherMs: long("", 0),

	// Only one value of these is true of the log.
	"message.timestamp.type": word("CreateTime", "CreateTime"),
	"remote.storage.enable":  {kmsg.ConfigTypeBoolean, "", 0, []string{"false"}},

	// These tune how Kafka stores a topic, and do nothing here. Programs set them and expect to read them back.
	"compression.type":       word("uncompressed", "uncompressed", "producer", "gzip", "snappy", "lz4", "zstd"),
	"compression.gzip.level": short("", -1), "compression.lz4.level": short("", 1),
	"compression.zstd.level": short("", math.MinInt32),
	"file.delete.delay.ms":   long("60000", 0), "flush.messages": long(longMax, 0), "flush.ms": long(longMax, 0),
	"index.interval.bytes": short("4096", 0), "preallocate": flag("false"),
	"segment.bytes": short("1073741824", 0), "segment.index.bytes": short("10485760", 0),
	"segment.jitter.ms": long("0", 0), "segment.ms": long("604800000", 0),
	"local.retention.bytes": long("", -2), "local.retention.ms": long("", -2),
	"remote.log.copy.disable": flag(""), "remote.log.delete.on.disable": flag(""),
	"message.downconversion.enable": flag(""), "message.format.version": word(""),
	"unclean.leader.election.enable":          flag("false"),
	"leader.replication.throttled.replicas":   {kind: kmsg.ConfigTypeList},
	"follower.replication.throttled.replicas": {kind: kmsg.ConfigTypeList},
}

var configNames = slices.Sorted(maps.Keys(configs))

func items(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

// checkConfig returns why a config cannot have a value.
func checkConfig(name, value string) error {
	d, want := configs[name], ""
	foreign := func(item string) bool { return d.only != nil && !slices.Contains(d.only, item) }
	switch d.kind {
	case kmsg.ConfigTypeUnknown:
		return refuse(invalidConfig, "Ayder has no topic config %.100q", name)
	case kmsg.ConfigTypeInt, kmsg.ConfigTypeLong:
		if n, err := strconv.ParseInt(value, 10, 64); err != nil || n < d.least {
			want = "a whole number of at least " + strconv.FormatInt(d.least, 10)
		}
	case kmsg.ConfigTypeDouble:
		if n, err := strconv.ParseFloat(value, 64); err != nil || !(n >= 0 && n <= 1) {
			want = "a number from 0 to 1"
		}
	case kmsg.ConfigTypeList:
		if all := items(value); (len(all) == 0 && d.only != nil) || slices.ContainsFunc(all, foreign) {
			want = "one or more of " + strings.Join(d.only, ", ")
		}
	default:
		if foreign(value) {
			want = strings.Join(d.only, " or ")
		}
	}
	if len(value) > configBytesMax || strings.ContainsFunc(value, unicode.IsControl) {
		want = "printable text of at most " + strconv.Itoa(configBytesMax) + " bytes"
	}
	if want != "" {
		return refuse(invalidConfig, "%s is %.100q: Ayder supports only %s", name, value, want)
	}
	return nil
}

// values is the configs that are set for a topic, without those of its retention.
type values map[string]string

func (v values) get(name string) string { return cmp.Or(v[name], configs[name].defaultValue) }

func (v values) number(name string) uint64 {
	n, _ := strconv.ParseInt(v.get(name), 10, 64)
	return uint64(n)
}

func (v values) compaction() engine.Compaction {
	policy := items(v.get(cleanupPolicy))
	if !slices.Contains(policy, "compact") {
		return engine.Compaction{}
	}
	ratio, _ := strconv.ParseFloat(v.get(dirtyRatio), 64)
	c := engine.Compaction{
		On: true, Retention: slices.Contains(policy, "delete"), DirtyRatio: ratio,
		TombstoneMs: min(v.number(tombstoneMs), unlimited), MinLagMs: min(v.number(minLagMs), unlimited),
	}
	if ms := v.number(maxLagMs); ms < unlimited {
		c.MaxLagMs = ms
	}
	return c
}

// valuesOf returns a topic's configs. HTTP can change its compaction too, and then that counts, not what was stored.
func valuesOf(spec engine.TopicSpec) values {
	v, c := values(maps.Collect(spec.Configs.All)), spec.Compaction
	if v.compaction() == c {
		return v
	}
	actual := values{cleanupPolicy: "delete"}
	if c.On {
		actual = values{
			cleanupPolicy: "compact", dirtyRatio: strconv.FormatFloat(c.DirtyRatio, 'f', -1, 64),
			tombstoneMs: strconv.FormatUint(c.TombstoneMs, 10), minLagMs: strconv.FormatUint(c.MinLagMs, 10),
			maxLagMs: strconv.FormatUint(cmp.Or(c.MaxLagMs, math.MaxInt64), 10),
		}
	}
	if c.Retention {
		actual[cleanupPolicy] = "compact,delete"
	}
	for name, value := range actual {
		if value != v.get(name) {
			v[name] = value
		}
	}
	return v
}

// edit is a change of one config. Setting nil is deleting.
type edit = kmsg.IncrementalAlterConfigsRequestResourceConfig

// alteration is what a request asks of one topic's configs, once it has been checked.
type alteration struct {
	replace   bool // the configs that it does not name get their defaults
	retention engine.RetentionUpdate
	edits     map[string]edit // the last of each config, so that the work on a loop is bounded
	err       error
}

func newAlteration(replace bool) *alteration {
	return &alteration{replace, engine.RetentionUpdate{SetTTL: replace, SetMaxBytes: replace}, map[string]edit{}, nil}
}

func (a *alteration) add(e edit) {
	d, known := configs[e.Name]
	value := strings.TrimSpace(text(e.Value))
	if d.kind == kmsg.ConfigTypeBoolean {
		value = strings.ToLower(value)
	}
	switch onList := e.Op == kmsg.IncrementalAlterConfigOpAppend || e.Op == kmsg.IncrementalAlterConfigOpSubtract; {
	case e.Op == kmsg.IncrementalAlterConfigOpDelete, e.Op == kmsg.IncrementalAlterConfigOpSet && e.Value == nil:
		e.Op, value = kmsg.IncrementalAlterConfigOpDelete, ""
	case e.Op != kmsg.IncrementalAlterConfigOpSet && (!onList || d.kind != kmsg.ConfigTypeList):
		a.err = cmp.Or(a.err, refuse(invalidConfig, "%.100q can only be set or deleted", e.Name))
	case onList && a.edits[e.Name].Name != "":
		a.err = cmp.Or(a.err, refuse(invalidRequest, "%s is changed twice in one request", e.Name))
	default:
		a.err = cmp.Or(a.err, checkConfig(e.Name, value))
	}
	e.Value = &value
	switch {
	case e.Name == retentionMs:
		a.retention.SetTTL, a.retention.TTLMs = true, parseLimit(value)
	case e.Name == retentionBytes:
		a.retention.SetMaxBytes, a.retention.MaxBytes = true, parseLimit(value)
	case known: // MirrorMaker deletes every config that its source has at the default
		a.edits[e.Name] = e
	}
}

func parseLimit(value string) uint64 {
	switch n, err := strconv.ParseInt(value, 10, 64); {
	case err != nil:
		return 0
	case n == -1:
		return unlimited
	default:
		return uint64(min(max(n, 1), unlimited))
	}
}

// applyTo returns v with the edits.
func (a *alteration) applyTo(v values) (values, error) {
	if a.replace {
		maps.DeleteFunc(v, func(name, _ string) bool { return !strings.HasPrefix(name, broker.OwnConfigs) })
	}
	for name, e := range a.edits {
		switch e.Op {
		case kmsg.IncrementalAlterConfigOpDelete:
			delete(v, name)
		case kmsg.IncrementalAlterConfigOpSet:
			v[name] = *e.Value
		default:
			named := items(*e.Value)
			list := slices.DeleteFunc(items(v.get(name)), func(s string) bool { return slices.Contains(named, s) })
			if e.Op == kmsg.IncrementalAlterConfigOpAppend {
				list = append(list, named...)
			}
			v[name] = strings.Join(list, ",")
			if err := checkConfig(name, v[name]); err != nil {
				return nil, err
			}
		}
	}
	return v, nil
}

// configure gives spec the compaction and the configs that a asks for. It may run on a loop.
func (a *alteration) configure(spec *engine.TopicSpec) error {
	if a.err != nil || (len(a.edits) == 0 && !a.replace) {
		return a.err
	}
	v, err := a.applyTo(valuesOf(*spec))
	if err != nil {
		return err
	}
	spec.Compaction, spec.Configs = v.compaction(), engine.ConfigsOf(v)
	if err := spec.Compaction.Validate(spec.Mode); err != nil {
		return refuse(invalidConfig, "%v", err)
	}
	return nil
}
