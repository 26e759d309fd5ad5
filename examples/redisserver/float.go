package main

import (
	"math/big"
	"strings"
)

// Redis adds in C's long double, so that 0.1 and 0.2 make 0.3. These are its sizes on x86-64.
const (
	floatBits                = 64
	minExponent, maxExponent = -16444, 16384
	maxFloatText             = 5<<10 - 1
)

func cmdIncrByFloat(c *client, args [][]byte) {
	sum, ok := c.compute(args[1], func(old cell) ([]byte, string) {
		if !old.exists {
			return addFloats([]byte("0"), args[2])
		}
		return addFloats(old.value, args[2])
	})
	if ok {
		c.Value(sum)
	}
}

func addFloats(a, b []byte) (sum []byte, fault string) {
	x, y := parseFloat(a), parseFloat(b)
	if x == nil || y == nil {
		return nil, "ERR value is not a valid float"
	}
	if x.IsInf() || y.IsInf() || x.Add(x, y).MantExp(nil) > maxExponent {
		return nil, "ERR increment would produce NaN or Infinity"
	}
	text := strings.TrimSuffix(strings.TrimRight(x.Text('f', 17), "0"), ".")
	if text == "-0" {
		text = "0"
	}
	return []byte(text), ""
}

// parseFloat reads what C's strtold reads. It returns nil for anything else.
func parseFloat(b []byte) *big.Float {
	if len(b) > maxFloatText {
		return nil
	}
	text := strings.Replace(strings.ToLower(string(b)), "infinity", "inf", 1)
	base, onlyInGo := 10, "p"
	if strings.Contains(text, "0x") {
		base, onlyInGo = 0, "_"
	}
	f, _, err := big.ParseFloat(text, base, floatBits, big.ToNearestEven)
	if err != nil || strings.Contains(text, onlyInGo) {
		return nil
	}
	if exp := f.MantExp(nil); exp < minExponent || exp > maxExponent {
		return nil
	}
	return f
}
