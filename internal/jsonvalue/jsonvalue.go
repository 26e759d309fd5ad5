package jsonvalue

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"strconv"
)

// Marshal returns the JSON of what p points to, or an error that says what would not come back from
// it. For most types it knows the answer without decoding. If exact is set, Unmarshal would return
// the very same value, also in what JSON need not keep, such as the name of a time's zone.
func (all *Types) Marshal(p any) (data []byte, exact bool, err error) {
	v := reflect.ValueOf(p).Elem()
	t := all.of(v.Type())
	if t.form != nil && t.form.keeps(v) {
		data, err = json.Marshal(p) // the type has no method that a pointer would bring into play
		return data, err == nil, err
	}
	data, err = Text(p)
	if err != nil {
		return nil, false, err
	}
	if !t.plain || bytes.Contains(data, escapedReplacement) || bytes.Contains(data, replacement) ||
		tooDeep(data) || mayHaveZone(data) {
		err = check(all, v, data)
	} else {
		err = checkPlain(all, t, v)
	}
	if err != nil {
		return nil, false, err
	}
	return data, false, nil
}

// Text returns the JSON of what p points to, without a check. It encodes the value and not the
// pointer, which has more methods.
func Text(p any) ([]byte, error) { return json.Marshal(reflect.ValueOf(p).Elem().Interface()) }

// mayHaveZone reports whether a string in a JSON text ends like a time with an offset, as in +01:00.
func mayHaveZone(data []byte) bool {
	for {
		i := bytes.IndexByte(data, ':')
		if i < 0 {
			return false
		} else if i >= 3 && i+3 < len(data) && data[i+3] == '"' &&
			(data[i-3] == '+' || data[i-3] == '-') {
			return true
		}
		data = data[i+1:]
	}
}

// tooDeep reports whether a JSON text is nested too deeply for the decoder.
func tooDeep(data []byte) bool {
	return len(data) > 2*maxDepth &&
		bytes.Count(data, []byte("["))+bytes.Count(data, []byte("{")) > maxDepth && !json.Valid(data)
}

// checkPlain checks a value that can only lose the fields which JSON leaves out.
func checkPlain(types *Types, t *typeInfo, v reflect.Value) error {
	if err := types.CheckHidden(v, reflect.Value{}); err != nil {
		return err
	}
	if !t.hides {
		return nil
	}
	return comparison{types: types, undecoded: true}.compare(v, v)
}

func check(types *Types, before reflect.Value, data []byte) error {
	back := reflect.New(before.Type())
	if err := json.Unmarshal(data, back.Interface()); err != nil {
		return fmt.Errorf("it could not be decoded again: %w", err)
	}
	c := comparison{types: types}
	after := back.Elem()
	if err := types.CheckHidden(before, after); err != nil {
		return err
	}
	if err := c.compare(before, after); err != nil {
		return err
	} else if replacesText(types, before, after, data) {
		return errNotUTF8
	}
	// The texts show what happens inside interfaces, and inside types that decode themselves.
	numbers, replaced := inexactNumbers(data), bytes.Count(data, escapedReplacement)
	if len(numbers) == 0 && replaced == 0 {
		return nil
	}
	again, err := Text(back.Interface())
	if err != nil {
		return fmt.Errorf("it could not be encoded again: %w", err)
	} else if bytes.Count(again, escapedReplacement) < replaced {
		return errNotUTF8
	}
	kept := inexactNumbers(again)
	for number, count := range numbers {
		if kept[number] < count && bytes.Contains(again, rounded(number)) {
			return fmt.Errorf("the number %.40s would come back as %s; use a field of its own "+
				"type, or a string", number, rounded(number))
		}
	}
	return nil
}

// ExactDigits is how many decimal digits a float64 always keeps.
const ExactDigits = 15

// inexactNumbers counts the numbers in a JSON text that a float64 would change.
func inexactNumbers(data []byte) map[string]int {
	found := map[string]int{}
	for i := 0; i < len(data); i++ {
		if data[i] == '"' {
			for i++; data[i] != '"'; i++ {
				if data[i] == '\\' {
					i++
				}
			}
		} else if '0' <= data[i] && data[i] <= '9' {
			length := len(data) - i - len(bytes.TrimLeft(data[i:], "0123456789.eE+-"))
			if number := data[i : i+length]; length > ExactDigits && !isExact(string(number)) {
				found[string(number)]++
			}
			i += length - 1
		}
	}
	return found
}

func isExact(number string) bool {
	const precision = 256 // bits; the time to parse grows with the square of a number's length
	after := string(rounded(number))
	if after == number || len(number) > precision {
		return after == number
	}
	a, _, errA := big.ParseFloat(number, 10, precision, big.ToNearestEven)
	b, _, errB := big.ParseFloat(after, 10, precision, big.ToNearestEven)
	return errA == nil && errB == nil && a.Cmp(b) == 0
}

// rounded returns the JSON of a number that has passed through a float64.
func rounded(number string) []byte {
	f, _ := strconv.ParseFloat(number, 64)
	text, _ := json.Marshal(f)
	return text
}
