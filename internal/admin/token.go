package admin

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hessonite/kv/internal/auth/secret"
	"github.com/hessonite/kv/internal/textfile"
)

// TokenIn returns the token in the content of a file, without the white space at its ends. Half a
// character at the end goes too: one is left of UTF-16 if the caller has trimmed a line end.
func TokenIn(content string) string {
	return strings.TrimSpace(strings.TrimSuffix(textfile.Text([]byte(content)), "\ufffd"))
}

// minToken is the length of the shortest token, in characters. A handler does not limit guesses.
const minToken = 16

// CheckToken returns why a handler must not admit anybody by a token. No token is no error.
func CheckToken(token string) error {
	if token != "" && utf8.RuneCountInString(token) < minToken {
		return fmt.Errorf("it has fewer than %d characters; make a longer one with "+
			"`openssl rand -hex 32`, and give it to the service and to kvctl", minToken)
	}
	if err := secret.CheckGuessable(token); err != nil {
		return fmt.Errorf("it %w", err)
	}
	return CheckTokenText(token)
}

// Admits reports whether the content of a file is a token by which a handler admits somebody.
func Admits(content string) bool {
	token := TokenIn(content)
	return token != "" && CheckToken(token) == nil
}

// CheckTokenText returns why a token cannot stand in a header.
func CheckTokenText(token string) error {
	switch {
	case strings.ContainsRune(token, 0):
		return errors.New("it has NUL bytes; save its file as UTF-8")
	case strings.ContainsFunc(token, unicode.IsControl):
		return errors.New("it must be one line, without tabs or other control characters")
	}
	return nil
}
