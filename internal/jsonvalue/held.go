package jsonvalue

import (
	"bytes"
	"encoding/json"
	"strings"
)

// Held returns the paths that a JSON text has, and for each whether it holds more than zero. Below
// a field that the type lacks, or decodes as any, it returns none.
func (f Fields) Held(data []byte) map[string]bool {
	var value any
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	_ = decoder.Decode(&value) // what is no JSON has no fields
	held := map[string]bool{}
	f.noteHeld(held, "", value)
	return held
}

func (f Fields) noteHeld(held map[string]bool, path string, value any) {
	held[path] = held[path] || !isZero(value)
	if outer, repeats := strings.CutPrefix(string(f[path]), repeated); repeats {
		path = outer
	}
	list, _ := value.([]any)
	object, _ := value.(map[string]any)
	switch f[path] {
	case kindList:
		for _, element := range list {
			f.noteHeld(held, path+inList, element)
		}
	case kindMap:
		for _, element := range object {
			f.noteHeld(held, path+inMap, element)
		}
	case kindStruct:
		for name, inner := range object {
			f.noteHeld(held, child(path, name), inner)
		}
	}
}
