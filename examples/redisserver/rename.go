package main

import (
	"bytes"

	"github.com/hessonite/kv/examples/redisserver/internal/resp"
)

func cmdRename(c *client, args [][]byte) {
	if _, ok := c.rename(args[1], args[2], true); ok {
		c.OK()
	}
}

func cmdRenameNX(c *client, args [][]byte) {
	if renamed, ok := c.rename(args[1], args[2], false); ok {
		c.Flag(renamed)
	}
}

// rename moves a cell within the draft. If ok is false, it has answered with an error.
func (c *client) rename(from, to []byte, replace bool) (renamed, ok bool) {
	source := c.draft.read(from)
	if !source.exists {
		c.Fail("ERR no such key")
		return false, false
	}
	if renamed = !bytes.Equal(from, to) && c.draft.put(to, *source, replace); renamed {
		source.remove()
	}
	return renamed, true
}

// put gives a key the value and the expiry of a cell, and reports whether it did.
func (d *draft) put(key []byte, e cell, replace bool) bool {
	if !replace && d.read(key).exists {
		return false
	}
	d.replace(key, e.value).expires = e.expires
	return true
}

// COPY source destination [DB 0] [REPLACE]
func cmdCopy(c *client, args [][]byte) {
	switch replace, fault := parseCopy(args[3:]); {
	case fault != "":
		c.Fail(fault)
	case bytes.Equal(args[1], args[2]):
		c.Fail("ERR source and destination objects are the same")
	default:
		source, _ := c.lookup(args[1])
		c.Flag(source.exists && c.draft.put(args[2], source, replace))
	}
}

func parseCopy(args [][]byte) (replace bool, fault string) {
	for i := 0; i < len(args); i++ {
		switch word := keyword(args[i]); {
		case word == "replace":
			replace = true
		case word == "db" && i+1 < len(args):
			i++
			if n, err := resp.ParseInt(args[i]); err != nil {
				return false, notInteger
			} else if n != 0 {
				return false, "ERR DB index is out of range"
			}
		default:
			return false, syntaxError
		}
	}
	return replace, ""
}
