package jsonvalue

import (
	"fmt"
	"strconv"
)

// This file finds the stored values that a narrower kind decodes without an error, but to something
// else: a float rounds them, an array cuts them off, or a strict name passes over them.

// narrows reports whether an exact kind may do that to the values of another one.
func (k Kind) narrows() bool {
	return k.family() == kindFloat || k.isArray() || k.spelling() != ""
}

// seekLoss reads the value at a path, and sets p.loss if the new type would change it. name is what
// the text calls the value.
func (p *Probe) seekLoss(path, name string) error {
	if !p.leads[path] {
		return p.decoder.SkipValue()
	}
	kind := p.Narrowed[path]
	if strict := kind.spelling(); strict != "" && strict != name {
		return p.dropValue(path, fmt.Sprintf("reads only if it is spelled %q", strict))
	}
	size, _ := kind.size()
	if kind.family() == kindFloat && p.decoder.PeekKind() == '0' {
		number, err := p.decoder.ReadValue()
		if err == nil && !fitsFloat(string(number), size) {
			p.loss = Evidence{Holds: path, Change: fmt.Sprint("rounds to a float", size)}
		}
		return err
	}
	elements := 0
	return p.eachPart(func(name string, isElement bool) error {
		if !isElement {
			return p.seekLoss(p.Of.Fields.Member(path, name), name)
		}
		elements++
		if kind.isArray() && elements > size {
			return p.dropValue(path, fmt.Sprintf("cuts off after %d elements", size))
		}
		return p.seekLoss(p.Of.Fields.Element(path), "")
	})
}

// dropValue reads a value that the new type would pass over.
func (p *Probe) dropValue(path, change string) error {
	holds, err := p.holds()
	if holds {
		p.loss = Evidence{Holds: path, Change: change}
	}
	return err
}

// fitsFloat reports whether a float with so many bits would be written as the same number again.
func fitsFloat(number string, bits int) bool {
	if bits != 32 {
		return len(number) <= ExactDigits || isExact(number)
	}
	stored, _ := strconv.ParseFloat(number, 64) // decoding refuses one that is out of range
	narrow, _ := strconv.ParseFloat(number, 32)
	again, _ := strconv.ParseFloat(strconv.FormatFloat(narrow, 'g', -1, 32), 64)
	return again == stored
}
