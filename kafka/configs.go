package kafka

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/engine"
)

// The settings of a topic that can be changed.
const (
	retentionMs    = "retention.ms"
	retentionBytes = "retention.bytes"
)

// unlimited is stored for Kafka's -1. A policy of 0 would mean that of all topics.
const unlimited = 1<<53 - 1

// fixed are settings of which only one value describes what the log does.
var fixed = map[string]string{"cleanup.policy": "delete", "message.timestamp.type": "CreateTime"}

// ignored are settings that tune how Kafka stores a topic. Programs set them as a matter of course.
var ignored = []string{
	"compression.type", "delete.retention.ms", "file.delete.delay.ms", "flush.messages", "flush.ms",
	"index.interval.bytes", "max.message.bytes", "min.insync.replicas", "preallocate", "segment.bytes",
	"segment.index.bytes", "segment.jitter.ms", "segment.ms", "unclean.leader.election.enable",
}

// configure puts a topic's setting into u. A nil value is the default.
func configure(u *engine.RetentionUpdate, name string, value *string) (err error) {
	switch only, isFixed := fixed[name]; {
	case name == retentionMs:
		u.SetTTL = true
		u.TTLMs, err = parseLimit(name, value)
	case name == retentionBytes:
		u.SetMaxBytes = true
		u.MaxBytes, err = parseLimit(name, value)
	case isFixed && value != nil && *value != only:
		err = refuse(invalidConfig, "Ayder supports only %s=%s", name, only)
	case !isFixed && !slices.Contains(ignored, name):
		err = refuse(invalidConfig, "Ayder has no topic config %.100q", name)
	}
	return err
}

func parseLimit(name string, value *string) (uint64, error) {
	if value == nil {
		return 0, nil
	}
	switch n, err := strconv.ParseInt(*value, 10, 64); {
	case err != nil || n < -1:
		return 0, refuse(invalidConfig, "%s is %.100q: want a number, or -1 for no limit", name, *value)
	case n == -1:
		return unlimited, nil
	default:
		return uint64(min(max(n, 1), unlimited)), nil
	}
}

// setting is one entry of a config description.
type setting struct {
	name, value string
	kind        kmsg.ConfigType
	source      kmsg.ConfigSource
	readOnly    bool
}

func constant(name, value string, kind kmsg.ConfigType) setting {
	return setting{name, value, kind, kmsg.ConfigSourceDefaultConfig, true}
}

// limitSetting describes a limit that a topic has itself, or else has from the policy of all topics.
func limitSetting(name string, own, every uint64) setting {
	s := setting{name: name, value: "-1", kind: kmsg.ConfigTypeLong, source: kmsg.ConfigSourceDefaultConfig}
	if n := cmp.Or(own, every); n != 0 && n < unlimited {
		s.value = strconv.FormatUint(n, 10)
	}
	if own != 0 {
		s.source = kmsg.ConfigSourceDynamicTopicConfig
	} else if every != 0 {
		s.source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	return s
}

func (c *call) topicSettings(own engine.Policy) []setting {
	b := c.server.broker
	every := b.Engine().EveryPolicy()
	return []setting{
		constant("cleanup.policy", fixed["cleanup.policy"], kmsg.ConfigTypeList),
		constant("compression.type", "uncompressed", kmsg.ConfigTypeString),
		constant("max.message.bytes", strconv.Itoa(c.server.options.BatchBytesMax), kmsg.ConfigTypeInt),
		constant("message.timestamp.type", fixed["message.timestamp.type"], kmsg.ConfigTypeString),
		constant("min.insync.replicas", strconv.Itoa(len(c.cluster().replicas)/2+1), kmsg.ConfigTypeInt),
		limitSetting(retentionBytes, own.MaxBytes, every.MaxBytes),
		limitSetting(retentionMs, own.TTLMs, every.TTLMs),
	}
}

func (c *call) brokerSettings() []setting {
	o, every := c.server.broker.Options(), c.server.broker.Engine().EveryPolicy()
	return []setting{
		constant("auto.create.topics.enable", strconv.FormatBool(o.AutoCreate), kmsg.ConfigTypeBoolean),
		constant("default.replication.factor", strconv.Itoa(len(c.cluster().replicas)), kmsg.ConfigTypeInt),
		constant("log.retention.bytes", limitSetting("", 0, every.MaxBytes).value, kmsg.ConfigTypeLong),
		constant("log.retention.ms", limitSetting("", 0, every.TTLMs).value, kmsg.ConfigTypeLong),
		constant("message.max.bytes", strconv.Itoa(c.server.options.BatchBytesMax), kmsg.ConfigTypeInt),
		constant("num.partitions", strconv.Itoa(int(o.DefaultPartitions)), kmsg.ConfigTypeInt),
	}
}

func describeConfigs(c *call, req *kmsg.DescribeConfigsRequest, resp *kmsg.DescribeConfigsResponse) {
	for i, asked := range req.Resources {
		var settings []setting
		var err error
		switch {
		case i >= entriesMax:
			err = refuse(invalidRequest, "a request may describe at most %d resources", entriesMax)
		case asked.ResourceType == kmsg.ConfigResourceTypeBroker && asked.ResourceName == "":
		case asked.ResourceType == kmsg.ConfigResourceTypeBroker:
			settings = c.brokerSettings()
		case asked.ResourceType == kmsg.ConfigResourceTypeTopic:
			var t *engine.Topic
			if t, err = c.topic(asked.ResourceName); err == nil {
				settings = c.topicSettings(t.Policy())
			}
		default:
			err = refuse(invalidRequest, "only topics and brokers have configs")
		}
		r := kmsg.DescribeConfigsResponseResource{
			ResourceType: asked.ResourceType, ResourceName: asked.ResourceName,
			ErrorCode: codeOf(err), ErrorMessage: messageOf(err),
		}
		for _, s := range settings {
			if len(asked.ConfigNames) == 0 || slices.Contains(asked.ConfigNames, s.name) {
				r.Configs = append(r.Configs, s.describe(req.IncludeSynonyms))
			}
		}
		resp.Resources = append(resp.Resources, r)
	}
}

func (s setting) describe(synonyms bool) kmsg.DescribeConfigsResponseResourceConfig {
	r := kmsg.DescribeConfigsResponseResourceConfig{
		Name: s.name, Value: &s.value, ReadOnly: s.readOnly, ConfigType: s.kind,
		Source: s.source, IsDefault: s.source == kmsg.ConfigSourceDefaultConfig,
	}
	if synonyms {
		r.ConfigSynonyms = []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{
			{Name: s.name, Value: &s.value, Source: s.source},
		}
	}
	return r
}

// alterConfigs replaces all settings of a topic: those that are not named get their defaults.
func alterConfigs(c *call, req *kmsg.AlterConfigsRequest, resp *kmsg.AlterConfigsResponse) {
	for _, asked := range req.Resources {
		u := engine.RetentionUpdate{SetTTL: true, SetMaxBytes: true}
		var err error
		for _, config := range asked.Configs {
			err = cmp.Or(err, configure(&u, config.Name, config.Value))
		}
		r := kmsg.AlterConfigsResponseResource{ResourceType: asked.ResourceType, ResourceName: asked.ResourceName}
		r.ErrorCode, r.ErrorMessage = adminError(c.alter(r.ResourceType, r.ResourceName, u, err, req.ValidateOnly))
		resp.Resources = append(resp.Resources, r)
	}
}

func incrementalAlterConfigs(
	c *call, req *kmsg.IncrementalAlterConfigsRequest, resp *kmsg.IncrementalAlterConfigsResponse,
) {
	for _, asked := range req.Resources {
		var u engine.RetentionUpdate
		var err error
		for _, config := range asked.Configs {
			switch config.Op {
			case kmsg.IncrementalAlterConfigOpSet:
				err = cmp.Or(err, configure(&u, config.Name, config.Value))
			case kmsg.IncrementalAlterConfigOpDelete:
				err = cmp.Or(err, configure(&u, config.Name, nil))
			default:
				err = refuse(invalidConfig, "%.100q can only be set or deleted", config.Name)
			}
		}
		r := kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: asked.ResourceType, ResourceName: asked.ResourceName,
		}
		r.ErrorCode, r.ErrorMessage = adminError(c.alter(r.ResourceType, r.ResourceName, u, err, req.ValidateOnly))
		resp.Resources = append(resp.Resources, r)
	}
}

// alter changes a topic's retention. invalid is what was wrong with the settings that u was made of.
func (c *call) alter(
	kind kmsg.ConfigResourceType, name string, u engine.RetentionUpdate, invalid error, validateOnly bool,
) error {
	if kind != kmsg.ConfigResourceTypeTopic {
		return refuse(invalidRequest, "only the configs of topics can be altered")
	}
	_, err := c.topic(name)
	if err = cmp.Or(err, invalid); err != nil || validateOnly || !u.SetTTL && !u.SetMaxBytes {
		return err
	}
	u.Scope, u.Topic = engine.OneTopic, []byte(name)
	_, err = c.SetRetention(u)
	return err
}
