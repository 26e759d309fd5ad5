package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

type testFunc struct {
	dir  string // absolute
	name string
	slow bool // it is marked so, or is in a module whose tests start programs
}

var (
	testName = regexp.MustCompile(`^(Test|Fuzz|Example)`)
	// These comments change what is tested.
	exampleOutput = regexp.MustCompile(`(?i)^// *(unordered )?output:`)
	// These modules do not mark their tests, most of which run in real time.
	slowModule = regexp.MustCompile(`^(examples|contrib|kvprom|internal/(bench|testing/chaos))/`)
	// This line only says when a test runs.
	sizeMark = regexp.MustCompile(`\ttestkit\.(Slow|RealTime)\(t\)\n`)
)

// changedTests returns the tests of the working tree that a commit lacks, or has with other code.
func changedTests(base string) (tests []testFunc, _ error) {
	top, err := output("git", "rev-parse", "--show-toplevel")
	if err != nil {
		return nil, err
	}
	edited, err := output("git", "-C", top, "diff", "-z", "--name-only", "--no-renames", base, "--")
	if err != nil {
		return nil, err
	}
	added, err := output("git", "-C", top, "ls-files", "-z", "--others", "--exclude-standard")
	if err != nil {
		return nil, err
	}
	for _, file := range strings.FieldsFunc(edited+added, func(r rune) bool { return r == 0 }) {
		if !strings.HasSuffix(file, "_test.go") {
			continue
		}
		// A file that is missing on one side counts as empty there.
		path := filepath.Join(top, file)
		was, _ := output("git", "show", base+":"+file)
		is, _ := os.ReadFile(path)
		before := testsIn(was)
		for name, now := range testsIn(string(is)) {
			if now.code != before[name].code {
				slow := now.slow || slowModule.MatchString(file)
				tests = append(tests, testFunc{filepath.Dir(path), name, slow})
			}
		}
	}
	return tests, nil
}

// code returns the tokens of Go source, without the comments that have no effect.
func code(source string) string {
	var s scanner.Scanner
	var out strings.Builder
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), []byte(source), nil, scanner.ScanComments)
	for inOutput := false; ; {
		_, kind, text := s.Scan()
		inOutput = kind == token.COMMENT && (inOutput || exampleOutput.MatchString(text))
		if kind == token.EOF {
			return out.String()
		}
		if kind != token.COMMENT || inOutput {
			fmt.Fprintln(&out, kind, text)
		}
	}
}

type testSource struct {
	code string
	slow bool
}

// testsIn returns the tests in a file. It leaves syntax errors to the compiler.
func testsIn(source string) map[string]testSource {
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	if err != nil {
		return nil
	}
	tests := map[string]testSource{}
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && testName.MatchString(f.Name.Name) {
			text := source[f.Pos()-file.FileStart : f.End()-file.FileStart]
			tests[f.Name.Name] = testSource{
				code: code(sizeMark.ReplaceAllString(text, "")), slow: sizeMark.MatchString(text),
			}
		}
	}
	return tests
}

// output runs a command, and returns what it prints, without the last newline.
func output(name string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%v: %w\n%s", cmd, err, &stderr)
	}
	return strings.TrimSuffix(string(out), "\n"), nil
}
