package jsonvalue

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"
	"strings"
)

// Probe finds the JSON texts that confirm a Doubt. It runs over whole tables, so it builds no value
// and skips what is not on the way to a doubted path. It is not safe for concurrent use.
type Probe struct {
	Doubt
	leads   map[string]bool // the doubted paths, and those around them
	watched map[string]bool // the doubted paths
	held    map[string]bool // those that the text has, and whether they hold more than zero
	loss    Evidence        // of a narrowed path
	text    bytes.Buffer
	decoder jsontext.Decoder
}

// NewProbe returns nil for a doubt that decoding alone confirms or clears.
func NewProbe(d Doubt) *Probe {
	if d.Dropped == nil && d.Swapped == nil && d.Narrowed == nil {
		return nil
	}
	p := &Probe{Doubt: d, leads: map[string]bool{"": true}, watched: map[string]bool{},
		held: map[string]bool{}}
	lead := func(path string) {
		for ; path != ""; path = parent(path) {
			p.leads[path] = true
		}
	}
	for _, path := range slices.Concat(d.Dropped, d.Added, d.Swapped) {
		p.watched[path] = true
		lead(path)
	}
	for path := range d.Narrowed {
		lead(path)
	}
	for path, kind := range d.Of.Fields {
		if strings.HasPrefix(string(kind), repeated) {
			lead(path)
		}
	}
	return p
}

// Evidence is how a text confirms a Doubt.
type Evidence struct {
	Holds string // the path of a dropped, swapped or narrowed field that holds something
	Lacks string // the path of an added field, if Holds is a dropped one
	// Change says otherwise what the program does to the field, such as "rounds to a float32".
	Change string
}

// Examine reports whether a text holds something that a narrower kind would change, or where bytes
// and text are swapped, or holds something in a dropped field and lacks an added one. What is no
// JSON has no fields.
func (p *Probe) Examine(data []byte) (_ Evidence, confirms bool) {
	if p.Narrowed != nil {
		p.begin(data)
		err := p.seekLoss("", "")
		if err == nil && p.loss.Change != "" {
			return p.loss, true
		}
	}
	if len(p.watched) == 0 {
		return Evidence{}, false
	}
	p.begin(data)
	if p.visit("") != nil {
		return Evidence{}, false
	}
	holds := func(path string) bool { return p.held[path] }
	if i := slices.IndexFunc(p.Swapped, holds); i >= 0 {
		return Evidence{Holds: p.Swapped[i], Change: "changes between bytes and text"}, true
	}
	if i := slices.IndexFunc(p.Dropped, holds); i >= 0 {
		for _, path := range p.Added {
			if _, found := p.held[path]; !found {
				return Evidence{Holds: p.Dropped[i], Lacks: path}, true
			}
		}
	}
	return Evidence{}, false
}

func (p *Probe) begin(data []byte) {
	clear(p.held)
	p.loss = Evidence{}
	p.text = *bytes.NewBuffer(data)
	p.decoder.Reset(&p.text, likeV1)
}

// visit reads the value at a path.
func (p *Probe) visit(path string) error {
	if p.watched[path] {
		holds, err := p.holds()
		p.held[path] = p.held[path] || holds
		return err
	}
	if !p.leads[path] {
		return p.decoder.SkipValue()
	}
	return p.eachPart(func(name string, isElement bool) error {
		if isElement {
			return p.visit(p.Of.Fields.Element(path))
		}
		at := p.Of.Fields.Member(path, name)
		if at == path { // the name is empty
			return p.decoder.SkipValue()
		}
		// An embedded map of the old type may have an entry for a field that the new one adds.
		if added := child(path, name); name != "" && p.watched[added] {
			at = added
		}
		return p.visit(at)
	})
}

// eachPart reads a value. For each part of an object or a list it calls read, which reads that part.
func (p *Probe) eachPart(read func(name string, isElement bool) error) error {
	first, err := p.decoder.ReadToken()
	opening := first.Kind()
	if err != nil || (opening != '{' && opening != '[') {
		return err
	}
	for p.decoder.PeekKind() != '}' && p.decoder.PeekKind() != ']' {
		name := ""
		if opening == '{' {
			token, err := p.decoder.ReadToken()
			if err != nil {
				return err
			}
			name = token.String()
		}
		if err := read(name, opening == '['); err != nil {
			return err
		}
	}
	_, err = p.decoder.ReadToken()
	return err
}

// holds reads a value, and reports the opposite of isZero.
func (p *Probe) holds() (something bool, _ error) {
	if kind := p.decoder.PeekKind(); kind == '{' || kind == '[' {
		err := p.eachPart(func(_ string, isElement bool) error {
			inner, err := p.holds()
			something = something || inner || isElement
			return err
		})
		return something, err
	}
	text, err := p.decoder.ReadValue()
	switch string(text) {
	case `null`, `false`, `0`, `""`, `"0001-01-01T00:00:00Z"`:
		return false, err
	}
	return true, err
}
