package engine

// DefaultConfig returns the values that a zero Config stands for.
func DefaultConfig() (c Config) {
	c.setDefaults()
	return c
}
