package secret

import (
	"errors"
	"os"
	"regexp"
	"strings"
)

// Random values are told from the forms below by their whole shape, and never by one character:
// base64 may begin with a slash, and a password with a dollar sign.
var (
	// pathForm finds a path also where its file is missing, as after a mount was forgotten.
	pathForm = regexp.MustCompile(`^(~|\.\.?|/(app|config|data|etc|home|mnt|opt|root|run|secrets?|` +
		`srv|tmp|usr|var|vault))/[\w./-]+$`)

	placeholderForm = regexp.MustCompile(strings.Join([]string{
		`^\$\([\w ./<-]+\)$`,                         // $(NAME), $(cat file)
		"^`[a-z]+ [\\w ./-]+`$",                      // `cat file`
		`^[$#]\{[\w.]+(:.*)?\}#?$`,                   // ${NAME}, ${NAME:-default}, #{NAME}#
		`\$[({][A-Z][A-Z0-9_]{4,}[)}]`,               // prefix-${NAME}
		`^\$?\{\{.*\}\}$`,                            // {{ .Values.name }}, ${{ secrets.NAME }}
		`^[$%@]([A-Z0-9_]+|[a-z0-9_]+)[%@]?$`,        // $NAME, %NAME%, @NAME@
		`^<[\w ./:#-]+>$`,                            // <your token here>
		`^([A-Z0-9]*_)*(SECRET|TOKEN)(_[A-Z0-9]*)*$`, // the name of the variable itself
		`^[a-z]+://`,                                 // a reference to a store of secrets
		`(?i)(change|replace)[_-]?(me|this)|placeholder|your[_-]?(secret|token)`,
	}, "|"))
)

// CheckGuessable returns an error if a secret or a token is a path or a placeholder that was given
// in place of the value. Such a text works as long as all processes make the same mistake, but it is
// in every copy of the deployment's files. The error does not show the text.
func CheckGuessable(text string) error {
	const remedy = "give the value itself, made with `openssl rand -hex 32`"
	text = strings.Trim(text, `"'`)
	if _, err := os.Stat(text); err == nil || pathForm.MatchString(text) {
		return errors.New("is the name of a file, which others can guess: " + remedy)
	}
	if placeholderForm.MatchString(text) {
		return errors.New("is a placeholder that nothing has replaced, which others can guess: " +
			remedy)
	}
	return nil
}
