package jsonvalue

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"reflect"
)

// Decoding takes most of the time of a page of records, so the usual text goes to a reader for the
// form of its type. encoding/json is built on json/v2, but reads the data twice, so that it can
// report errors as it always has. So the second choice is json/v2 itself, for plain types, which
// it reads in the same way.

// likeV1 leaves out only the way in which encoding/json reports errors, which takes a second pass.
var likeV1 = jsonv2.JoinOptions(json.DefaultOptionsV1(),
	json.ReportErrorsWithLegacySemantics(false))

// Unmarshal replaces what p points to by what encoding/json decodes from data, or returns its error.
func (all *Types) Unmarshal(data []byte, p any) error {
	v := reflect.ValueOf(p).Elem()
	t := all.of(v.Type())
	v.SetZero()
	if t.form != nil {
		if t.form.read(data, v) {
			return nil
		}
		v.SetZero()
	}
	if t.plain {
		if jsonv2.Unmarshal(data, p, likeV1) == nil {
			return nil
		}
		v.SetZero()
	}
	return json.Unmarshal(data, p)
}
