package engine

// DefaultConfig is what the zero Config stands for.
func DefaultConfig() (c Config) {
	c.setDefaults()
	return c
}
