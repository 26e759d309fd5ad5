package postgres

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// nobody is the user as whom the programs run in place of root, which the server refuses.
const nobody = 65534

// Programs is the directory of the server and its tools.
type Programs string

// Find returns the programs that belong to the server in PATH.
func Find() (Programs, error) {
	server, err := exec.LookPath("postgres")
	if err != nil {
		return "", fmt.Errorf("internal/bench/README.md says how to get PostgreSQL: %w", err)
	}
	server, err = filepath.EvalSymlinks(server)
	if err != nil {
		return "", err
	}
	return Programs(filepath.Dir(server)), nil
}

// Version returns the version of the server in PATH, such as "18.6".
func Version() (string, error) {
	p, err := Find()
	if err != nil {
		return "", err
	}
	out, err := p.Command("postgres", "--version").Output()
	if err != nil {
		return "", fmt.Errorf("ask the server in %s for its version: %w", p, err)
	}
	words := strings.Fields(string(out)) // postgres (PostgreSQL) 18.6, and perhaps who has built it
	if len(words) < 3 {
		return "", fmt.Errorf("the server in %s gives its version as %q", p, out)
	}
	return words[2], nil
}

// Command returns a command for one of the programs. It ends with the thread that starts it.
func (p Programs) Command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(string(p), name), args...)
	cmd.SysProcAttr = processAttributes()
	cmd.Dir = "/"
	return cmd
}

// Init creates a database in a directory that MakeDir has made. Its user is named bench.
func (p Programs) Init(dir string) error {
	return Run(p.Command("initdb", "-D", dir, "-U", "bench", "-A", "trust", "--no-sync",
		"--no-locale", "-E", "UTF8"))
}

// MakeDir makes a directory for a server. As root, it also lets others pass through the two
// directories above it, so those must be temporary ones of the caller.
func MakeDir(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if os.Getuid() != 0 {
		return nil
	}
	parent := filepath.Dir(dir)
	for _, above := range []string{parent, filepath.Dir(parent)} {
		if err := os.Chmod(above, 0o711); err != nil {
			return err
		}
	}
	return os.Chown(dir, nobody, nobody)
}

// Run runs a command. If that fails, the error has its output.
func Run(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd.Path, err, out)
	}
	return nil
}
