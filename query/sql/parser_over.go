package sql

type overSyntax struct{}

func (p *parser) over() *overSyntax { return nil }
