package sql

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"

	"ayder/query"
)

// setOptions calls the setter of each option.
func (b *binder) setOptions(options []option, setters map[string]func(option)) {
	seen := make(map[string]bool)
	for _, o := range options {
		switch set := setters[o.text]; {
		case b.err != nil:
		case set == nil:
			known := slices.Sorted(maps.Keys(setters))
			b.fail(o.at, "unknown option %s%s", spell(o.text),
				suggest(o.text, known, "the options here are "+strings.Join(known, ", ")))
		case seen[o.text]:
			b.fail(o.at, "the option %s is given twice", o.text)
		default:
			seen[o.text] = true
			set(o)
		}
	}
}

func (b *binder) textOption(o option) string {
	v := b.value(o.value, o.text)
	if v.Kind() != query.String || len(v.Text()) == 0 {
		b.fail(o.value.at, "%s must be text in single quotes, and not empty", o.text)
	}
	return string(v.Text())
}

func (b *binder) choice(o option, choices ...string) string {
	text := strings.ToLower(b.textOption(o))
	if !slices.Contains(choices, text) {
		b.fail(o.value.at, "%s cannot be '%s'%s", o.text, brief(text),
			suggest(text, choices, "it is one of "+strings.Join(choices, ", ")))
	}
	return text
}

func (b *binder) boolOption(o option) bool {
	v := b.value(o.value, o.text)
	if v.Kind() != query.Bool {
		b.fail(o.value.at, "%s must be TRUE or FALSE", o.text)
	}
	return v.Bool()
}

// jsonOption reads an option whose text is what the JSON form has there.
func (b *binder) jsonOption(o option, into any, example string) {
	if json.Unmarshal([]byte(b.textOption(o)), into) != nil {
		b.fail(o.value.at, "%s must be JSON in single quotes, such as '%s'", o.text, example)
	}
}

func (b *binder) tableOptions(s *query.Source, options []option) {
	var d query.Decode
	b.setOptions(options, b.withKeyOptions(s, map[string]func(option){
		"format": func(o option) {
			d.Type = strings.TrimSuffix(b.choice(o, "json", "avro", "protobuf", "proto"), "buf")
		},
		"encoding":       func(o option) { d.Encoding = b.choice(o, "json", "binary", "confluent", "container") },
		"schema":         func(o option) { d.SchemaText = b.textOption(o) },
		"schema_id":      func(o option) { d.SchemaID = new(uint32(b.integer(o.value, o.text, math.MaxUint32))) },
		"descriptor_set": func(o option) { d.DescriptorSetB64 = b.textOption(o) },
		"message":        func(o option) { d.Message = b.textOption(o) },
		"apply_defaults": func(o option) { d.ApplyDefaults = new(b.boolOption(o)) },
		"field_aliases":  func(o option) { b.jsonOption(o, &d.FieldAliases, `{"name":["old_name"]}`) },
		"time_fields":    func(o option) { b.jsonOption(o, &d.TimeFields, `["created","updated"]`) },

		"changes":          func(o option) { s.Changes = b.boolOption(o) },
		"allowed_lateness": func(o option) { s.AllowedLatenessMs = new(b.durationMs(o.value, o.text, 0)) },
	}))
	b.checkKeyOptions(s, options)
	decodes := func(o option) bool { return o.text != "allowed_lateness" && o.text != "changes" }
	if slices.ContainsFunc(options, decodes) {
		s.Decode = &d
	}
}

// pipeline applies the options of a pipeline, and refuses what cannot be one.
func (b *binder) pipeline(s *statementSyntax, st *Statement) {
	if !b.inPipeline {
		return
	}
	plan := b.plan
	plan.TimeOptions.ShiftMs = b.shiftMs
	eventTime := func(o option, leastMs int64) int64 {
		if !b.timed && indexOfOption(s.options, "group_expiry") < 0 {
			b.fail(o.at, "%s applies only to a pipeline with a window, a join within a time interval, OVER or "+
				"group_expiry", o.text)
		}
		return b.durationMs(o.value, o.text, leastMs)
	}
	b.setOptions(s.options, b.withLiveOptions(map[string]func(option){
		"allowed_lateness":  func(o option) { plan.AllowedLatenessMs = eventTime(o, 0) },
		"idle_timeout":      func(o option) { plan.TimeOptions.IdleTimeoutMs = new(eventTime(o, 1)) },
		"max_ahead":         func(o option) { plan.TimeOptions.MaxAheadMs = new(eventTime(o, 0)) },
		"dead_letter_topic": func(o option) { st.DeadLetterTopic = b.textOption(o) },
		"start":             func(o option) { b.start = b.choice(o, "earliest", "latest") },
		"into_partition": func(o option) {
			st.IntoPartition, st.NamesPartition = uint32(b.integer(o.value, o.text, math.MaxUint32)), true
		},
		"state_expiry": func(o option) {
			b.expiryMs = b.durationMs(o.value, o.text, 1)
			if b.allOvers == 0 {
				b.fail(o.at, "state_expiry applies only to a pipeline with OVER; the groups of a table have "+
					"group_expiry")
			}
		},
		"open_windows": func(o option) {
			st.DiscardWindows = b.choice(o, "keep", "discard") == "discard"
			if !st.Replace {
				b.fail(o.at, "open_windows applies only to CREATE OR REPLACE PIPELINE")
			}
		},
	}))
}

// shiftMs is the interval that a time adds to another, as for the days of a time zone. e may be nil.
func shiftMs(e *query.Expr) int64 {
	for i := 0; e != nil && e.Op == "+" && i < len(e.Args); i++ {
		if v := e.Args[i].Value; v.Kind() == query.Duration {
			ms, _ := v.DurationMs()
			return min(max(ms, 0), query.WindowMsMax)
		}
	}
	return 0
}

// checkContinuous refuses a block of a pipeline whose rows would have to be taken back.
func (b *binder) checkContinuous() {
	if !b.inPipeline || b.err != nil {
		return
	}
	s, plan := b.syntax, b.plan
	plan.PerWindow = plan.Window != nil
	b.timed = b.timed || plan.Window != nil || plan.Join != nil || b.base != nil
	b.shiftMs = max(b.shiftMs, shiftMs(plan.WindowTime))
	updates := plan.Window == nil && plan.Grouped && !s.distinct.given()
	switch what, at := b.ranking(); {
	case updates && b.outermost:
		plan.Live = true
	case updates:
		b.fail(b.groupingAt(), "retractions are not supported, and a subquery, UNION ALL or OVER would need them "+
			"to read groups that change: aggregate in the outermost SELECT, or "+addWindow)
	case plan.Window == nil && s.distinct.given():
		b.fail(at, "in a pipeline, DISTINCT applies to each window, since its input has no end: "+addWindow+
			". To drop duplicates as they come, write QUALIFY row_number() OVER (PARTITION BY key ORDER BY _time) = 1")
	case b.base != nil && what != "":
		b.fail(at, "in a pipeline, %s cannot be combined with OVER: write it in a subquery that has a window", what)
	case plan.Window == nil && what != "":
		b.fail(at, "in a pipeline, %s applies to each window, since its input has no end: "+addWindow, what)
	case plan.Window == nil:
	case plan.Window.GapMs != nil && what != "":
		b.fail(at, "%s with SESSION is not supported in a pipeline, since each group has its own sessions", what)
	case plan.Join != nil && !b.isTimeOfSide(0) && !b.isTimeOfSide(1):
		b.fail(s.groups[slices.IndexFunc(s.groups, isWindow)].args[0].at,
			"in a pipeline, the window of a join must use one of the two times in the join's interval")
	case plan.Join == nil && b.facts[plan.WindowTime].tables&((1<<len(plan.Lookups)-1)<<1) != 0:
		b.fail(plan.WindowTime.At, "in a pipeline, the time of a window cannot come from JOIN TABLE")
	}
}

// ranking names the first clause by which a row depends on others, or is "".
func (b *binder) ranking() (what string, at int) {
	switch s := b.syntax; {
	case s.distinct.given():
		return "DISTINCT", s.distinct.at
	case s.orderBy.given():
		return "ORDER BY", s.orderBy.at
	case b.plan.Limit >= 0:
		return "LIMIT", s.limit.at
	case b.plan.Offset > 0:
		return "OFFSET", s.offset.at
	}
	return "", 0
}

// groupingAt is the place of what makes the rows groups.
func (b *binder) groupingAt() int {
	if b.syntax.groupBy.given() {
		return b.syntax.groupBy.at
	}
	for i, o := range b.outputs {
		if b.facts[o.expr].aggregate {
			return b.syntax.items[i].expr.at
		}
	}
	if b.syntax.having != nil {
		return b.syntax.having.at
	}
	return b.syntax.orderBy.at
}

func (b *binder) isTimeOfSide(side int) bool {
	window, joined := b.plan.WindowTime, b.plan.Join.Sides[side].Time
	switch {
	case window == nil:
		return side == 0 && joined == nil
	case joined == nil:
		return isMeta(window, side, query.MetaTime)
	}
	return b.facts[window].id == b.facts[joined].id
}
