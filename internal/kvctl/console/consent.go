package console

// Agrees reports whether -yes was given. Work that only serves a question can then be left out.
func (c *Console) Agrees() bool { return c.yes }
