package datacmd

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
)

// summaryView is the output of `lockstep data --json` for a job.
type summaryView struct {
	*dataset.Summary
	Sample []dataset.Piece `json:"sample,omitempty"`
	// Table holds the inferred column types if the job was derived from a table.
	Table *profile.Table `json:"table,omitempty"`
}

// printSample prints a tokenized training record, including its special tokens. Tokens that contribute to the loss are
// enclosed in brackets, and are green on a terminal.
func printSample(out io.Writer, pieces []dataset.Piece) error {
	if len(pieces) == 0 {
		return nil
	}
	marked := "⟦%s⟧"
	if display.IsTerminal(out) && os.Getenv("NO_COLOR") == "" {
		marked = "\x1b[32m⟦%s⟧\x1b[0m"
	}
	var text strings.Builder
	var tokens, learned int
	for _, p := range pieces {
		tokens += p.Tokens
		if p.Loss {
			learned += p.Tokens
			fmt.Fprintf(&text, marked, visible(p.Text))
		} else {
			text.WriteString(visible(p.Text))
		}
	}
	_, err := fmt.Fprintf(display.Raw(out), "first training record as the model sees it: %s, with a loss on the %s in ⟦ ⟧\n  | %s\n",
		display.Plural(tokens, "token"), display.Thousands(int64(learned)), strings.ReplaceAll(text.String(), "\n", "\n  | "))
	return err
}

// visible prepares a text for display. It escapes control characters and omits the middle of a long text.
func visible(text string) string {
	const keep = 1000 // This many characters are kept at each end.
	if all := []rune(text); len(all) > 3*keep {
		text = fmt.Sprintf("%s[… %s …]%s", string(all[:keep]), display.Plural(len(all)-2*keep, "more character"), string(all[len(all)-keep:]))
	}
	return display.Escape(text, "\n\t")
}
