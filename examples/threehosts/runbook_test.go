//go:build openssl

package main

import (
	"go/parser"
	"go/token"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// runbook holds the shell commands of a page, by the heading that they stand under.
type runbook struct {
	path     string
	commands map[string][]string
	prose    string // all other text
}

func readRunbook(t *testing.T, path string) runbook {
	t.Helper()
	return readSections(t, path, func(string) bool { return true })
}

// readSections reads only those sections of the second level whose titles it is to keep.
func readSections(t *testing.T, path string, keep func(title string) bool) runbook {
	t.Helper()
	page, err := os.ReadFile(path)
	must(t, err)
	sections := slices.DeleteFunc(strings.Split(string(page), "\n## "), func(section string) bool {
		title, _, _ := strings.Cut(section, "\n")
		return !keep(title)
	})
	return parseRunbook(t, path, "## "+strings.Join(sections, "\n## "))
}

// readGodoc reads the package comment of a file. All its blocks of code are shell commands.
func readGodoc(t *testing.T, path string) runbook {
	t.Helper()
	const mode = parser.PackageClauseOnly | parser.ParseComments
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, mode)
	must(t, err)
	page := regexp.MustCompile(`(?m)(^\t.*\n)+`).ReplaceAllString(file.Doc.Text(), "```sh\n$0```\n")
	return parseRunbook(t, path, page)
}

func parseRunbook(t *testing.T, path, page string) runbook {
	t.Helper()
	b := runbook{path: path, commands: map[string][]string{}}
	var heading, fence, command string
	for line := range strings.Lines(page) {
		switch text := strings.TrimSpace(line); {
		case strings.HasPrefix(text, "```") && fence == "":
			fence = text
		case text == "```":
			fence = ""
		case fence == "```sh":
			command += text + "\n"
			loops := strings.HasPrefix(command, "for ") && text != "done"
			if !loops && !strings.HasSuffix(text, `\`) {
				b.commands[heading] = append(b.commands[heading], strings.TrimSpace(command))
				command = ""
			}
		case fence == "" && strings.HasPrefix(line, "#"):
			heading = strings.TrimLeft(text, "# ")
		case strings.HasPrefix(text, "kvctl ") && (fence != "" || strings.HasPrefix(line, "    ")):
			t.Errorf("%s: a command stands outside a block of sh: %s", path, text)
		default:
			b.prose += text + " "
		}
	}
	return b
}

// include adds the commands under some headings of another page.
func (b runbook) include(t *testing.T, path string, headings ...string) {
	t.Helper()
	other := readRunbook(t, path)
	for _, heading := range headings {
		if b.commands[heading] = other.commands[heading]; len(b.commands[heading]) == 0 {
			t.Errorf("%s has no commands under %q", path, heading)
		}
	}
}

// checkCoverage fails unless every command stands under one of the headings. A command within a
// sentence must be the beginning of one of those.
func (b runbook) checkCoverage(t *testing.T, headings []string) {
	t.Helper()
	var all []string
	for heading, commands := range b.commands {
		if all = append(all, commands...); !slices.Contains(headings, heading) {
			t.Errorf("%s: no test runs the commands under %q", b.path, heading)
		}
	}
	for _, m := range regexp.MustCompile("`(kvctl [^`]*)`").FindAllStringSubmatch(b.prose, -1) {
		if !slices.ContainsFunc(all, func(command string) bool { return begins(command, m[1]) }) {
			t.Errorf("%s: no test runs `%s`", b.path, m[1])
		}
	}
}

// begins reports whether a command begins with these words, or sets the variable that they name.
func begins(command, words string) bool {
	return strings.HasPrefix(command+" ", words+" ") || strings.HasPrefix(command, words+"=")
}

var must = testkit.Must
