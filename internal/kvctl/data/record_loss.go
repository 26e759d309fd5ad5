package data

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// This file finds the values that a tool such as jq has damaged on the way from a record to its new
// text. An operator may mean such a change, so kvctl asks, and does not refuse.

// describeDamage returns a paragraph for each kind of damage in a JSON value.
func describeDamage(old, next []byte) (text []string) {
	if rounded := roundedNumbers(old, next); rounded != nil {
		text = append(text, "The new value has numbers that look rounded, as jq and JavaScript do "+
			"beyond 15 digits: "+someFields(rounded)+".")
	}
	var before, after any
	if json.Unmarshal(old, &before) != nil || json.Unmarshal(next, &after) != nil {
		return text
	}
	if nulled := nulledFields("", before, after); nulled != nil {
		text = append(text, "The new value has null in place of the values of these fields: "+
			someFields(nulled)+`. One that cannot be null reads as 0, "" or false.`)
	}
	return text
}

// roundedNumbers describes each number that has given way to another with the same float64. It does
// not go by their places, because an edit may also move the elements of a list.
func roundedNumbers(old, next []byte) (all []string) {
	had, has := numbersIn(old), numbersIn(next)
	gone := map[float64]string{}
	for _, number := range slices.Sorted(maps.Keys(had)) {
		if has[number] < had[number] {
			gone[floatOf(number)] = number
		}
	}
	for _, number := range slices.Sorted(maps.Keys(has)) {
		was, found := gone[floatOf(number)]
		if found && has[number] > had[number] && losesDigits(was, number) {
			all = append(all, fmt.Sprintf("%s becomes %s", was, number))
		}
	}
	return all
}

// maxNumber is longer than any integer that has a float64.
const maxNumber = 400

// numbersIn counts the numbers in a JSON value that have a float64 other than zero. That bounds
// their exponents.
func numbersIn(value []byte) map[string]int {
	counts := map[string]int{}
	d := jsontext.NewDecoder(bytes.NewReader(value),
		jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true))
	for {
		token, err := d.ReadToken()
		if err != nil {
			return counts
		}
		if token.Kind() != '0' {
			continue
		}
		if number := token.String(); len(number) <= maxNumber && floatOf(number) != 0 {
			counts[number]++
		}
	}
}

// floatOf returns 0 for a number that is too large.
func floatOf(number string) float64 {
	f, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return 0
	}
	return f
}

// losesDigits takes two numbers with the same float64. A fraction that only gets longer, as 0.1
// does in some tools, is a float in both.
func losesDigits(old, next string) bool {
	if strings.ContainsAny(old, ".eE") && len(next) > len(old) {
		return false
	}
	a, _ := new(big.Rat).SetString(old) // each number of JSON is a valid one
	b, _ := new(big.Rat).SetString(next)
	return a.Cmp(b) != 0
}

// nulledFields returns the paths at which null replaces a value. For a list, it just means an empty
// one.
func nulledFields(path string, before, after any) (nulled []string) {
	list, wasList := before.([]any)
	switch after := after.(type) {
	case nil:
		if before != nil && !wasList {
			nulled = append(nulled, path)
		}
	case map[string]any:
		had, _ := before.(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(after)) {
			inner := strings.TrimPrefix(fmt.Sprintf("%s.%.100s", path, name), ".")
			nulled = append(nulled, nulledFields(inner, had[name], after[name])...)
		}
	case []any:
		for i := range min(len(list), len(after)) {
			nulled = append(nulled,
				nulledFields(fmt.Sprintf("%s[%d]", path, i), list[i], after[i])...)
		}
	}
	return nulled
}
