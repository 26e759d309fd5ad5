package keypart

import "strings"

// closingBrace stands for '}' within a hash tag, which the brace would end. It follows the escapes
// of '{' and '|', and so keeps the order.
const closingBrace = string(braceEscape) + "2"

// Tag returns the hash tag of the partition of a key, such as "{red#}" for "red#ann#". All keys of
// the store whose first tag this is share a slot. The key must have a part.
func Tag(key string) string {
	first, _, _ := strings.Cut(key, string(endOfPart))
	return Tagged(first + string(endOfPart))
}

// Tagged returns a key whose first part is its hash tag, such as "{red#}ann#". Such keys sort as
// the plain ones do. The beginning of a key gives the beginning of the tagged key.
func Tagged(key string) string {
	if key == "" {
		return ""
	}
	first, rest, whole := strings.Cut(key, string(endOfPart))
	first = strings.ReplaceAll(first, "}", closingBrace)
	if !whole {
		return "{" + first
	}
	return "{" + first + string(endOfPart) + "}" + rest
}

// IsTagged reports whether a key is one that Tagged returns.
func IsTagged(key string) bool { return strings.HasPrefix(key, "{") }

// Untagged undoes Tagged. It returns a key without a tag as it is.
func Untagged(key string) string {
	if !IsTagged(key) {
		return key
	}
	first, rest, _ := strings.Cut(key[1:], "}")
	return strings.ReplaceAll(first, closingBrace, "}") + rest
}
