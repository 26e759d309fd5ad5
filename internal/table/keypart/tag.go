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
func Tagged(key string) string { return string(AppendTagged(make([]byte, 0, 64), key)) }

// AppendTagged appends what Tagged returns.
func AppendTagged(b []byte, key string) []byte {
	if key == "" {
		return b
	}
	b = append(b, '{')
	for i := range len(key) {
		switch c := key[i]; c {
		case endOfPart:
			b = append(b, endOfPart, '}')
			return append(b, key[i+1:]...)
		case '}':
			b = append(b, closingBrace...)
		default:
			b = append(b, c)
		}
	}
	return b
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
