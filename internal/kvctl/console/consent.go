package console

import "bufio"

// Agrees reports whether -yes was given. Work that only serves a question can then be left out.
func (c *Console) Agrees() bool { return c.yes }

// Clone returns a console that reads its answers from the same input, each line once.
func (c *Console) Clone() *Console {
	if c.answers == nil {
		c.answers = bufio.NewScanner(c.In)
	}
	return new(*c)
}

// WithoutConnection is Clone without the flags of a connection, for reading a backup beside it.
func (c *Console) WithoutConnection() *Console {
	clone := c.Clone()
	clone.access = access{}
	return clone
}
