package jsonvalue

import (
	"bytes"
	"encoding/json"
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
	switch f[f.unrepeated(path)].family() {
	case kindList:
		list, _ := value.([]any)
		for _, element := range list {
			f.noteHeld(held, f.Element(path), element)
		}
	case kindMap, kindStruct:
		object, _ := value.(map[string]any)
		for name, inner := range object {
			f.noteHeld(held, f.Member(path, name), inner)
		}
	}
}
