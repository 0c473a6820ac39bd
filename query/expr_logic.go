package query

// truth is a value of SQL's logic.
type truth uint8

const (
	isFalse truth = iota
	isTrue
	isUnknown
)

var truthValues = [...]Value{isFalse: BoolValue(false), isTrue: BoolValue(true), isUnknown: NullValue()}

func truthOf(b bool) truth {
	if b {
		return isTrue
	}
	return isFalse
}

// test compiles a checked expression to a function that is true only for TRUE.
func (c *calculator) test(e *Expr) func() bool {
	if e.Op != "and" {
		holds := c.condition(e)
		return func() bool { return holds() == isTrue }
	}
	terms := c.conditions(e.Args)
	return func() bool { // unlike the value of AND, this is decided by the first NULL
		for _, holds := range terms {
			if holds() != isTrue {
				return false
			}
		}
		return true
	}
}

func (c *calculator) condition(e *Expr) func() truth {
	if f := functions[e.Op]; f != nil && f.condition != nil {
		return f.condition(c, e)
	}
	return c.truth(e, c.argument(e, 'b'))
}

// truth reads o, which is e compiled, as a condition.
func (c *calculator) truth(e *Expr, o operand) func() truth {
	u := c.uses.useOf(e, 'b')
	return func() truth {
		v := o.get()
		if v.kind == Bool {
			u.values++
			return truth(v.bits)
		}
		if v.kind > Null {
			u.values++
			c.reject(u, e, v, 'b')
		}
		return isUnknown
	}
}

func (c *calculator) conditions(list []*Expr) []func() truth {
	compiled := make([]func() truth, len(list))
	for i, e := range list {
		compiled[i] = c.condition(e)
	}
	return compiled
}

// connective compiles AND, which the first FALSE decides, or OR, which the first TRUE decides.
func connective(decisive truth) func(*calculator, *Expr) func() truth {
	return func(c *calculator, e *Expr) func() truth {
		terms := c.conditions(e.Args)
		return func() truth {
			result := isTrue - decisive
			for _, holds := range terms {
				switch holds() {
				case decisive:
					return decisive
				case isUnknown:
					result = isUnknown
				}
			}
			return result
		}
	}
}

func compileNot(c *calculator, e *Expr) func() truth {
	holds := c.condition(e.Args[0])
	opposite := [...]truth{isFalse: isTrue, isTrue: isFalse, isUnknown: isUnknown}
	return func() truth { return opposite[holds()] }
}

func compileIsNull(c *calculator, e *Expr) func() truth {
	o := c.operand(e.Args[0])
	return func() truth { return truthOf(o.get().kind <= Null) }
}

func compileCase(c *calculator, e *Expr) func() *Value {
	var whens []func() bool
	var thens []operand
	for i := 0; i+1 < len(e.Args); i += 2 {
		whens = append(whens, c.test(e.Args[i]))
		thens = append(thens, c.operand(e.Args[i+1]))
	}
	otherwise := c.operand(e.Args[len(e.Args)-1])
	return func() *Value {
		for i, holds := range whens {
			if holds() {
				return thens[i].get()
			}
		}
		return otherwise.get()
	}
}

func compileCoalesce(c *calculator, e *Expr) func() *Value {
	operands := c.operands(e.Args)
	return func() *Value {
		for _, o := range operands {
			if v := o.get(); v.kind > Null {
				return v
			}
		}
		return &nullResult
	}
}
