package sqlcmd

import (
	"context"
	"errors"

	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/sqlengine"
)

const aboutWriting, examplesOfWriting = "", ""

func (j *job) write(context.Context, *console.Console, *sqlengine.Statement) error {
	return errors.New("this kvctl runs only SELECT")
}
