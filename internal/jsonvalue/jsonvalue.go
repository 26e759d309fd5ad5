package jsonvalue

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"strconv"
)

// Marshal returns the JSON of v, or an error that says what would not come back from it. For most
// types it knows the answer from the type alone, and does not decode.
func Marshal[T any](types *Types, v T) ([]byte, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	t := types.of(reflect.TypeFor[T]())
	if !t.plain || bytes.Contains(data, escapedReplacement) || bytes.Contains(data, replacement) ||
		tooDeep(data) || mayHaveZone(data) {
		err = check(types, v, data)
	} else if t.hides {
		value := reflect.ValueOf(v)
		err = comparison{types: types, undecoded: true}.compare(value, value)
	}
	if err != nil {
		return nil, err
	}
	return data, nil
}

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

func check[T any](types *Types, v T, data []byte) error {
	var back T
	if err := json.Unmarshal(data, &back); err != nil {
		return fmt.Errorf("it could not be decoded again: %w", err)
	}
	c := comparison{types: types}
	before, after := reflect.ValueOf(&v).Elem(), reflect.ValueOf(&back).Elem()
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
	again, err := json.Marshal(back)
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
