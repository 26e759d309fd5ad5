package kvctl

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/kvctl/console"
)

// The scripts pass the words up to the cursor to kvctl, after completeWord. So they never go out of
// date. kvctl answers with candidates, or with completeFiles, and asks no server.
const (
	completeWord  = "__complete"
	completeFiles = ":files"
)

// Bash would split COMP_WORDS at the colon of an address.
const bashCompletion = `_kvctl() {
  local line=${COMP_LINE:0:COMP_POINT} words IFS=$' \t\n'
  read -ra words <<<"$line"
  [[ $line == *[[:space:]] ]] && words+=("")
  COMPREPLY=($("${1/#\~/$HOME}" __complete "${words[@]:1}" 2>/dev/null))
  if [[ ${COMPREPLY[0]-} == :files ]]; then
    COMPREPLY=()
    compopt -o default 2>/dev/null
  fi
}
complete -F _kvctl kvctl
`

const zshCompletion = `#compdef kvctl
_kvctl() {
  local -a found
  found=(${(f)"$(${~words[1]} __complete "${(@)words[2,CURRENT]}" 2>/dev/null)"})
  if [[ $found[1] == :files ]]; then _files; else compadd -a found; fi
}
if [[ $funcstack[1] == _kvctl ]]; then _kvctl; else compdef _kvctl kvctl; fi
`

const fishCompletion = `function __kvctl_complete
  set -l words (commandline -opc)
  set -l last (commandline -ct)
  command -q $words[1]; or return
  set -l found ($words[1] __complete $words[2..] "$last" 2>/dev/null)
  if test "$found" = :files
    __fish_complete_path "$last"
  else
    string join \n -- $found
  end
end
complete -c kvctl -f -a '(__kvctl_complete)'
`

func completionCommand() console.Command {
	return console.Command{
		Name: "completion", Args: "bash|zsh|fish", Min: 1, Max: 1,
		Summary: "print the script that completes kvctl in a shell",
		About:   "It completes commands, flags, their values and files.",
		Examples: `# In ~/.bashrc:
eval "$(kvctl completion bash)"
# In ~/.zshrc, after compinit:
eval "$(kvctl completion zsh)"
# In ~/.config/fish/config.fish:
kvctl completion fish | source`,
		Setup: console.NoFlags(func(_ context.Context, c *console.Console, args []string) error {
			script, ok := map[string]string{
				"bash": bashCompletion, "zsh": zshCompletion, "fish": fishCompletion,
			}[args[0]]
			if !ok {
				return console.Usagef("there is no completion for %q", args[0])
			}
			_, err := fmt.Fprint(c.Out, script)
			return err
		}),
	}
}

// complete returns what the last word of a command line can become.
func complete(line []string) []string {
	if len(line) == 0 {
		return nil
	}
	before := line[:len(line)-1]
	last := line[len(line)-1]
	found := slices.DeleteFunc(completions(before, strings.HasPrefix(last, "-")),
		func(word string) bool { return word != completeFiles && !strings.HasPrefix(word, last) })
	slices.Sort(found)
	return slices.Compact(found)
}

// completions returns all that may follow some words of a command line.
func completions(before []string, wantsFlag bool) (found []string) {
	set := connectionFlags()
	cmd, err := findCommand(before)
	if err == nil {
		set, _ = cmd.Flags(&console.Console{})
	}
	if len(before) > 0 {
		if value := valueName(before[len(before)-1], set); value != "" {
			return choicesIn(value)
		}
	}
	_, words := splitFlags(before, set)
	args, _ := cmd.ArgsIn(words)
	switch {
	case wantsFlag:
		set.VisitAll(func(f *flag.Flag) { found = append(found, "-"+f.Name) })
		return found
	case cmd.Files:
		return []string{completeFiles}
	case cmd.Name == "help":
		words = args
	case len(args) == 0:
		found = choicesIn(cmd.Args)
	}
	for _, cmd := range commands() {
		name := strings.Fields(cmd.Name)
		if len(name) > len(words) && slices.Equal(name[:len(words)], words) {
			found = append(found, name[len(words)])
		}
	}
	return found
}

// choicesIn returns the words that a placeholder such as "[N|max]" allows.
func choicesIn(placeholder string) []string {
	switch {
	case placeholder == "FILE" || placeholder == "DIR":
		return []string{completeFiles}
	case !strings.Contains(placeholder, "|") || strings.Contains(placeholder, " "):
		return nil
	}
	return slices.DeleteFunc(strings.Split(strings.Trim(placeholder, "[]"), "|"),
		func(word string) bool { return word != strings.ToLower(word) })
}
