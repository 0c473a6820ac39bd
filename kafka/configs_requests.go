package kafka

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/engine"
)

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

// limitSetting describes a limit that a topic has itself, or else has from the policy of a pattern or of all topics.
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

func (c *call) majority() string { return strconv.Itoa(len(c.cluster().replicas)/2 + 1) }

func (c *call) topicSettings(spec engine.TopicSpec, every engine.Policy) (all []setting) {
	own := valuesOf(spec)
	presets := values{maxMessageBytes: strconv.Itoa(c.server.options.BatchBytesMax), minInSync: c.majority()}
	for _, name := range configNames {
		kind := configs[name].kind
		switch value, isSet := own[name]; {
		case name == retentionMs:
			all = append(all, limitSetting(name, spec.TTLMs, every.TTLMs))
		case name == retentionBytes:
			all = append(all, limitSetting(name, spec.MaxBytes, every.MaxBytes))
		case isSet:
			all = append(all, setting{name, value, kind, kmsg.ConfigSourceDynamicTopicConfig, false})
		case presets.get(name) != "":
			all = append(all, setting{name, presets.get(name), kind, kmsg.ConfigSourceDefaultConfig, false})
		}
	}
	return all
}

// descriptions lets the topics of a response share the description of their settings where those are equal.
type descriptions[T any] map[describedTopic][]T

type describedTopic struct {
	spec      engine.TopicSpec
	inherited engine.Policy
}

func (d descriptions[T]) of(c *call, spec engine.TopicSpec, describe func(setting) T) []T {
	key := describedTopic{spec, c.server.broker.Engine().InheritedPolicy(spec.Name)}
	key.spec.Name = ""
	key.spec.Partitions = 0
	if d[key] == nil {
		for _, s := range c.topicSettings(key.spec, key.inherited) {
			d[key] = append(d[key], describe(s))
		}
	}
	return d[key]
}

func (c *call) brokerSettings() []setting {
	o, every := c.server.broker.Options(), c.server.broker.Engine().DefaultPolicy()
	return []setting{
		constant("auto.create.topics.enable", strconv.FormatBool(o.AutoCreate), kmsg.ConfigTypeBoolean),
		constant("default.replication.factor", strconv.Itoa(len(c.cluster().replicas)), kmsg.ConfigTypeInt),
		constant("log.cleanup.policy", configs[cleanupPolicy].defaultValue, kmsg.ConfigTypeList),
		constant("log.retention.bytes", limitSetting("", 0, every.MaxBytes).value, kmsg.ConfigTypeLong),
		constant("log.retention.ms", limitSetting("", 0, every.TTLMs).value, kmsg.ConfigTypeLong),
		constant("message.max.bytes", strconv.Itoa(c.server.options.BatchBytesMax), kmsg.ConfigTypeInt),
		constant(minInSync, c.majority(), kmsg.ConfigTypeInt),
		constant("num.partitions", strconv.Itoa(int(o.DefaultPartitions)), kmsg.ConfigTypeInt),
	}
}

// resource is what has configs.
type resource struct {
	kind kmsg.ConfigResourceType
	name string
}

func describeConfigs(c *call, req *kmsg.DescribeConfigsRequest, resp *kmsg.DescribeConfigsResponse) {
	type entry = kmsg.DescribeConfigsResponseResourceConfig
	describe := func(s setting) entry { return s.describe(req.IncludeSynonyms) }
	key := func(r kmsg.DescribeConfigsRequestResource) resource {
		return resource{r.ResourceType, r.ResourceName + " " + strings.Join(r.ConfigNames, " ")}
	}
	topics := descriptions[entry]{}
	for i, asked := range distinct(req.Resources, key) {
		r := kmsg.DescribeConfigsResponseResource{ResourceType: asked.ResourceType, ResourceName: asked.ResourceName}
		var err error
		switch {
		case i >= entriesMax:
			err = refuse(invalidRequest, "a request may describe at most %d resources", entriesMax)
		case asked.ResourceType == kmsg.ConfigResourceTypeBroker && asked.ResourceName == "":
		case asked.ResourceType == kmsg.ConfigResourceTypeBroker:
			for _, s := range c.brokerSettings() {
				r.Configs = append(r.Configs, describe(s))
			}
		case asked.ResourceType == kmsg.ConfigResourceTypeTopic:
			var t *engine.Topic
			if t, err = c.topic(asked.ResourceName); err == nil {
				r.Configs = topics.of(c, t.Spec(), describe)
			}
		default:
			err = refuse(invalidRequest, "only topics and brokers have configs")
		}
		all := r.Configs
		if len(asked.ConfigNames) > 0 {
			r.Configs = nil
			for _, e := range all {
				if slices.Contains(asked.ConfigNames, e.Name) {
					r.Configs = append(r.Configs, e)
				}
			}
		}
		r.ErrorCode, r.ErrorMessage = codeOf(err), messageOf(err)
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
	slices.Reverse(req.Resources) // of several for one topic, the last counts
	key := func(r kmsg.AlterConfigsRequestResource) resource { return resource{r.ResourceType, r.ResourceName} }
	for _, asked := range slices.Backward(distinct(req.Resources, key)) {
		a := newAlteration(true)
		for _, config := range asked.Configs {
			a.add(edit{Name: config.Name, Value: config.Value})
		}
		r := kmsg.AlterConfigsResponseResource{ResourceType: asked.ResourceType, ResourceName: asked.ResourceName}
		r.ErrorCode, r.ErrorMessage = c.adminError(c.alter(key(asked), a, req.ValidateOnly))
		resp.Resources = append(resp.Resources, r)
	}
}

func incrementalAlterConfigs(
	c *call, req *kmsg.IncrementalAlterConfigsRequest, resp *kmsg.IncrementalAlterConfigsResponse,
) {
	type part = kmsg.IncrementalAlterConfigsRequestResource
	key, edits := func(r part) resource { return resource{r.ResourceType, r.ResourceName} }, map[resource][]edit{}
	for _, asked := range req.Resources {
		edits[key(asked)] = append(edits[key(asked)], asked.Configs...)
	}
	for _, asked := range distinct(req.Resources, key) {
		a := newAlteration(false)
		for _, e := range edits[key(asked)] {
			a.add(e)
		}
		r := kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: asked.ResourceType, ResourceName: asked.ResourceName,
		}
		r.ErrorCode, r.ErrorMessage = c.adminError(c.alter(key(asked), a, req.ValidateOnly))
		resp.Resources = append(resp.Resources, r)
	}
}

func (c *call) alter(r resource, a *alteration, validateOnly bool) error {
	if r.kind != kmsg.ConfigResourceTypeTopic {
		return refuse(invalidRequest, "only the configs of topics can be altered")
	}
	_, err := c.topic(r.name)
	if err = cmp.Or(err, a.err); err != nil {
		return err
	}
	return c.ConfigureTopic(r.name, validateOnly, func(spec *engine.TopicSpec) (engine.RetentionUpdate, error) {
		return a.retention, a.configure(spec)
	})
}
