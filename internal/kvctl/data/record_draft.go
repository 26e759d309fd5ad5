package data

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/textfile"
)

// draft is the text that an operator gives a record.
type draft struct {
	content []byte // as it was saved; nil until there is one
	path    string // of a file that has it, or empty
	// dir is a private directory that kvctl has made for the file, or empty. It also takes the
	// copies that an editor leaves.
	dir string
}

// editorOf returns the operator's editor, or "".
func editorOf(c *console.Console) string { return cmp.Or(c.Getenv("VISUAL"), c.Getenv("EDITOR")) }

// read takes the text from a file, or from the standard input for "-".
func (d *draft) read(ctx context.Context, c *console.Console, name string) error {
	content, err := c.ReadValue(ctx, name)
	d.content = content
	info, statErr := os.Stat(name)
	if name != "-" && statErr == nil && info.Mode().IsRegular() {
		d.path = name
	}
	return err
}

// save writes a file that only its owner can read.
func (d *draft) save(c *console.Console, content []byte) (err error) {
	d.dir, err = os.MkdirTemp(c.Getenv("TMPDIR"), "kvctl-")
	if err != nil {
		return err
	}
	d.path = filepath.Join(d.dir, "record.json")
	return os.WriteFile(d.path, content, 0o600)
}

// edit lets the operator change a JSON value. No context ends the editor, because the text would be
// lost.
func (d *draft) edit(c *console.Console, value string) error {
	text := jsontext.Value(value)
	if err := text.Indent(jsontext.WithIndent("  ")); err != nil {
		return err
	}
	text = append(text, '\n')
	if err := d.save(c, text); err != nil {
		return err
	}
	cmd := editorCommand(editorOf(c), d.path)
	cmd.Stdout = c.Errs
	cmd.Stderr = c.Errs
	if in, ok := c.In.(*os.File); ok {
		cmd.Stdin = in
	}
	failure := cmd.Run()
	content, err := c.ReadValue(context.Background(), d.path)
	if err == nil && (failure == nil || !bytes.Equal(content, text)) {
		d.content = content
	}
	if err := cmp.Or(failure, err); err != nil {
		return fmt.Errorf("nothing was changed: the editor %s has failed: %w", editorOf(c), err)
	}
	return nil
}

// editorCommand follows git: an editor with arguments or quotes is a command for the shell.
func editorCommand(editor, path string) *exec.Cmd {
	if strings.ContainsAny(editor, " \t'\"$~") {
		return exec.Command("sh", "-c", editor+` "$1"`, "sh", path)
	}
	return exec.Command(editor, path)
}

// recordIn returns the record in a file as minimal JSON.
func recordIn(content []byte) ([]byte, error) {
	text := []byte(textfile.Text(content))
	isWide := len(content) > 0 && content[0] >= 0xfe
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return nil, errors.New("the text is empty")
	case bytes.IndexByte(text, 0) >= 0:
		return nil, errors.New(
			"the text has zero bytes, as UTF-16 without a byte-order mark has; " +
				"save it as UTF-8")
	case !utf8.Valid(text):
		return nil, errors.New("the text is neither UTF-8, nor UTF-16 with a byte-order mark; " +
			"save it as UTF-8")
	case isWide && bytes.ContainsRune(text, utf8.RuneError):
		return nil, errors.New("the text has half a character of UTF-16, or U+FFFD, which stands " +
			"for one; save it as UTF-8")
	}
	value := jsontext.Value(text).Clone()
	err := value.Format()
	if fault, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		line := 1 + bytes.Count(text[:min(int(fault.ByteOffset), len(text))], []byte("\n"))
		return nil, fmt.Errorf("the text is no valid JSON, in line %d: %.200v", line, fault.Err)
	}
	if err != nil {
		return nil, err
	}
	if len(value) > format.MaxRecordSize {
		return nil, fmt.Errorf("a record has at most %d MiB", format.MaxRecordSize>>20)
	}
	return value, nil
}

// keep returns the path of a file with the text. One that the operator has given stays as it is.
func (d *draft) keep(c *console.Console) (path string, err error) {
	if d.path == "" { // it has come through a pipe
		err = d.save(c, d.content)
	} else if d.dir != "" { // the editor may have replaced the file
		err = os.Chmod(d.path, 0o600)
	}
	return d.path, err
}

// discard removes what kvctl has written, which may be personal data.
func (d *draft) discard() error {
	if d.dir == "" {
		return nil
	}
	return os.RemoveAll(d.dir)
}
