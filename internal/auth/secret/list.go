package secret

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"unicode"

	"github.com/hessonite/kv/internal/textfile"
)

const (
	// Variable is the environment variable that holds the list.
	Variable = "HESSONITE_SECRET"
	// Plaintext is the entry that stands for connections without TLS.
	Plaintext = "plaintext"

	// minLength resists guessing: whoever connects sees a certificate, and can test guesses at home.
	minLength = 32
	maxList   = 4096 // bytes
)

// List is a parsed list. A process dials with the first entry, and accepts all.
type List struct {
	// Keys has one key for each entry other than Plaintext, in their order.
	Keys []Key
	// DialsPlain means that the first entry is Plaintext, and TakesPlain that any is.
	DialsPlain, TakesPlain bool
	// Guessable names the first entry that CheckGuessable refuses, and says why. It is empty if there
	// is none. The entry has its key all the same, so that a cluster can move away from it.
	Guessable string
}

// wellFormed admits hexadecimal, both kinds of base64, and UUIDs. It keeps out a wrong separator, a
// whole line NAME=VALUE, and a placeholder that no shell has expanded, which others could guess.
var wellFormed = regexp.MustCompile(`^[A-Za-z0-9+/_.~-]+=*$`)

// Load parses the option Secret, or if that is empty, the Variable. Its error names which.
func Load(option string) (List, error) {
	source, text := "the option Secret", option
	if text == "" {
		source, text = Variable, os.Getenv(Variable)
	}
	list, err := Parse(text)
	if err != nil {
		return list, fmt.Errorf("%s: %w", source, err)
	}
	return list, nil
}

// Parse parses entries with commas between them. It ignores white space and quotes around each. A
// text without anything else is the empty list. A list whose secrets can all be guessed is an error.
func Parse(text string) (List, error) {
	if len(text) > maxList {
		return List{}, fmt.Errorf("it has more than %d bytes", maxList)
	}
	text = textfile.Text([]byte(text))
	if strings.TrimFunc(text, isWrapping) == "" {
		return List{}, nil
	}
	var l List
	var guessable []error
	entries := strings.Split(text, ",")
	for i, entry := range entries {
		entry = strings.TrimFunc(entry, isWrapping)
		if strings.EqualFold(entry, Plaintext) {
			l.DialsPlain = l.DialsPlain || i == 0
			l.TakesPlain = true
			continue
		}
		if err := check(entry); err != nil {
			return List{}, fmt.Errorf("entry %d of %d %w", i+1, len(entries), err)
		}
		if err := CheckGuessable(entry); err != nil {
			guessable = append(guessable, fmt.Errorf("entry %d of %d %w", i+1, len(entries), err))
		}
		key, err := derive(entry)
		if err != nil {
			return List{}, err
		}
		l.Keys = append(l.Keys, key)
	}
	switch {
	case len(guessable) == 0:
	case len(guessable) == len(l.Keys):
		return List{}, fmt.Errorf("%w; if a running cluster uses it, keep it in the list, and add a "+
			`good one, as "Change the secret" in docs/tasks/deploy.md says`, guessable[0])
	default:
		l.Guessable = guessable[0].Error()
	}
	return l, nil
}

// isWrapping reports whether a character is one that comes along when a secret is pasted, or read
// from a file. U+FFFD is what remains of a line end in UTF-16 after its bytes were trimmed.
func isWrapping(r rune) bool {
	return unicode.In(r, unicode.White_Space, unicode.Quotation_Mark, unicode.Cf) ||
		r == '`' || r == unicode.ReplacementChar
}

func check(entry string) error {
	const remedy = "make a secret with `openssl rand -hex 32`"
	switch {
	case entry == "":
		return errors.New("is empty: fill it in, or remove the comma")
	case strings.ContainsRune(entry, 0):
		return errors.New("has NUL bytes: save its file as UTF-8")
	case strings.ContainsFunc(entry, unicode.IsSpace):
		return errors.New("has white space inside: put commas between entries, and " + remedy)
	case !wellFormed.MatchString(entry):
		return errors.New("has other characters than letters, digits, +/_.~- and = at its end: " +
			"give only the value, put commas between entries, and " + remedy)
	case len(entry) < minLength:
		return fmt.Errorf("has fewer than %d characters, and is not the word %s: %s",
			minLength, Plaintext, remedy)
	}
	return nil
}

// Fingerprints returns those of all keys, for a message.
func (l List) Fingerprints() string {
	all := make([]string, len(l.Keys))
	for i, key := range l.Keys {
		all[i] = key.Fingerprint
	}
	return strings.Join(all, " and ")
}

// Of returns the list that a transport uses. It is empty unless that is the TCP transport.
func Of(transport any) List {
	if t, ok := transport.(interface{ Secrets() List }); ok {
		return t.Secrets()
	}
	return List{}
}
