package query

import (
	"math"
	"strings"
)

// castFunc converts a value that is not NULL. It may return unfit.
type castFunc func(c *calculator, v *Value) Value

const textTypes = "varchar,text,string,char"

// castTypes has the types by all their names. That of decimals is nil, since it depends on precision and scale.
var castTypes = func() map[string]castFunc {
	hugest := strings.Repeat("9", exactDigitsMax)
	byName := map[string]castFunc{}
	for names, cast := range map[string]castFunc{
		"boolean,bool":                   castToBool,
		"tinyint,int1":                   castToInteger(IntValue(math.MinInt8), IntValue(math.MaxInt8)),
		"smallint,int2":                  castToInteger(IntValue(math.MinInt16), IntValue(math.MaxInt16)),
		"integer,int,int4":               castToInteger(IntValue(math.MinInt32), IntValue(math.MaxInt32)),
		"bigint,int8,long":               castToInteger(IntValue(math.MinInt64), IntValue(math.MaxInt64)),
		"utinyint":                       castToInteger(IntValue(0), IntValue(math.MaxUint8)),
		"usmallint":                      castToInteger(IntValue(0), IntValue(math.MaxUint16)),
		"uinteger":                       castToInteger(IntValue(0), IntValue(math.MaxUint32)),
		"ubigint":                        castToInteger(IntValue(0), UintValue(math.MaxUint64)),
		"hugeint":                        castToInteger(NumberValue([]byte("-"+hugest)), NumberValue([]byte(hugest))),
		"double,double precision,float8": castToDouble,
		"float,real,float4":              castToFloat,
		"decimal,numeric":                nil,
		textTypes:                        castToText,
		"date":                           castToDate,
		"time":                           castToClock,
		"json":                           castToJSON,
		"interval":                       castToInterval,
		"timestamp,datetime":             castToTime,
		"timestamptz":                    castToInstant,
		"timestamp with time zone":       castToInstant,
		"timestamp without time zone":    castToTime,
	} {
		for name := range strings.SplitSeq(names, ",") {
			byName[name] = cast
		}
	}
	return byName
}()

func prepareCast(e *Expr) (evalFunc, error) {
	cast, err := namedBy(e, 1, "type", castTypes)
	if err == nil && cast == nil {
		cast, err = prepareDecimal(e)
	}
	if err != nil {
		return nil, err
	}
	return func(c *calculator, args []Value) Value { return cast(c, &args[0]) }, checkLiteral(e, cast)
}

// checkLiteral refuses a mistake in TIMESTAMP '..' and the like, which would silently match no row.
func checkLiteral(e *Expr, cast castFunc) error {
	arg, name := e.Args[0], string(e.Args[1].Value.text)
	if arg.Value.kind != String || cast(&calculator{}, &arg.Value).kind != Missing {
		return nil
	}
	if name == "interval" {
		_, err := ParseInterval(string(arg.Value.text))
		return exprError(arg, "%v", err)
	}
	if isTimeType(name) {
		return notATimeError(arg)
	}
	if name == "time" {
		return exprError(arg, "%s is not a time of day, such as '08:00:00'", shownConstant(arg))
	}
	return nil
}

func isTimeType(name string) bool {
	return strings.HasPrefix(name, "timestamp") || strings.HasPrefix(name, "date")
}

func notATimeError(e *Expr) error {
	return exprError(e, "%s is not a time, such as '2024-03-10 08:00:00'", shownConstant(e))
}

func prepareDecimal(e *Expr) (castFunc, error) {
	if len(e.Args) == 2 {
		return castToDecimal(18, 3), nil
	}
	precision, scale := e.Args[2].Value, IntValue(0)
	if len(e.Args) > 3 {
		scale = e.Args[3].Value
	}
	if precision.kind != Int || precision.Int() < 1 || precision.Int() > exactDigitsMax {
		return nil, exprError(e.Args[2], "the precision of a decimal must be from 1 to %d", exactDigitsMax)
	}
	if scale.kind != Int || scale.Int() < 0 || scale.Int() > precision.Int() {
		return nil, exprError(e.Args[3], "the scale of a decimal must be from 0 to its precision")
	}
	return castToDecimal(int(precision.Int()), int(scale.Int())), nil
}

// toNumber is the first step of every cast to a number.
func toNumber(v *Value) (Value, bool) {
	switch v.kind {
	case Bool:
		return IntValue(v.Int()), true
	case String:
		return parseNumber(v.text)
	}
	return *v, v.isNumber()
}

func castToBool(_ *calculator, v *Value) Value {
	if v.kind == String {
		b, _ := parseBool(v.text)
		return b
	}
	if n, ok := toNumber(v); ok {
		return BoolValue(n.Float() != 0)
	}
	return unfit
}

func castToInteger(lowest, highest Value) castFunc {
	return func(c *calculator, v *Value) Value {
		n, ok := toNumber(v)
		switch {
		case !ok:
			return unfit
		case n.kind == Int && highest.kind == Int && n.Int() >= lowest.Int() && n.Int() <= highest.Int():
			return n
		case n.kind == Float:
			n = wholeFloat(FloatValue(math.RoundToEven(n.Float())))
		}
		n = c.round(&n, 0, halfAway)
		if n.kind == Missing || compareNumbers(n, lowest) < 0 || compareNumbers(n, highest) > 0 {
			return unfit
		}
		return n
	}
}

func castToDecimal(precision, scale int) castFunc {
	return func(c *calculator, v *Value) Value {
		n, ok := toNumber(v)
		shift := 0
		if ok && n.kind == Float { // scaled in binary, as DuckDB does
			n, shift = finite(math.Round(n.Float()*math.Pow10(scale))), scale
		}
		if !n.isNumber() {
			return unfit
		}
		var buf digitBuffer
		d := n.digits(buf[:0])
		if d.sign != 0 {
			d.point -= shift
		}
		if d = d.round(scale, halfAway); d.point > precision-scale {
			return unfit
		}
		n = c.digitsValue(d)
		if x, ok := n.small(); ok && scale < floatDigits {
			if x, ok = x.apply('+', smallDecimal{0, scale}); ok {
				return c.smallValue(x) // with the zeros of its scale
			}
		}
		return n
	}
}

func castToDouble(_ *calculator, v *Value) Value {
	if n, ok := toNumber(v); ok {
		return finite(n.Float())
	}
	return unfit
}

func castToFloat(_ *calculator, v *Value) Value {
	if n, ok := toNumber(v); ok && !math.IsInf(float64(float32(n.Float())), 0) {
		return Float32Value(float32(n.Float()))
	}
	return unfit
}

func castToText(c *calculator, v *Value) Value {
	if v.isText() || v.kind == JSON {
		return StringValue(v.text)
	}
	return StringValue(c.keep(appendAsText(c.texts, v)))
}

func castToTime(_ *calculator, v *Value) Value {
	if t, ok := v.toTime(); ok {
		return t
	}
	return unfit
}

// castToInstant takes a time without a zone for one in UTC.
func castToInstant(c *calculator, v *Value) Value { return castToTime(c, v).as(0) }

// castToDate gives text such as 2024-03-10, which is how JSON has dates, and is a time wherever one is needed.
func castToDate(c *calculator, v *Value) Value {
	if t, ok := v.toTime(); ok {
		return StringValue(c.keep(t.appendDate(c.texts)))
	}
	return unfit
}

// castToClock gives text such as 08:00:00, as Avro's times of day are.
func castToClock(c *calculator, v *Value) Value {
	t, ok := v.toTime()
	if nanos, isClock := parseClock(v.text); isClock && v.kind == String {
		t, ok = TimeAt(0, nanos), true
	}
	if !ok {
		return unfit
	}
	return StringValue(c.keep(t.utc().AppendFormat(c.texts, "15:04:05.999999999")))
}

func castToInterval(c *calculator, v *Value) Value {
	switch v.kind {
	case Duration, Months:
		return *v
	case String:
		if d, _ := parseIntervalText(v.text); d.kind != Months || !c.rules.former() {
			return d
		}
	}
	return unfit
}
