package language

import (
	"bufio"
	"context"
	"regexp"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
)

// inHeader is a regular expression for any run of column names and separators in the header line of a table.
const inHeader = `[\w" ,;\t]*`

// These patterns match the beginning of a file that holds records, although its extension indicates plain text.
var (
	jsonHead  = regexp.MustCompile(`^[\s\[]*\{\s*"[^"\n]*"\s*:`)
	reprHead  = regexp.MustCompile(`^[\s\[]*\{\s*'[^'\n]*'\s*:`)
	tableHead = regexp.MustCompile(`^` + inHeader + `\b(prompt"?[,;\t]"?completion|question"?[,;\t]"?answer|instruction"?[,;\t]"?(input|output|context|response))\b` + inHeader + `\r?\n`)
	chatsHead = regexp.MustCompile(`^` + inHeader + `\b(messages|conversations)\b` + inHeader + `\r?\n.*\[\s*\{`)
)

// printedByPython is the file class for records in Python's repr syntax, which no reader supports.
const printedByPython = filekind.Foreign

// hiddenFormat checks whether a split that is read as plain text really holds records, by inspecting the beginning of
// its first file. It returns the apparent file format, which may be printedByPython, or 0 if the file looks like plain
// text.
func (o *Language) hiddenFormat(ctx context.Context, e *core.Env, s core.Split) filekind.Class {
	files, err := e.TableFiles(ctx, s.Path, s.Files.Path)
	if err != nil { // Ignore the error here, because it is reported when the text is read.
		return 0
	}
	src, err := e.Open(s.Path, files[0].Name)
	if err != nil {
		return 0
	}
	defer src.Close() // Ignore the error: the file is only read.
	text, err := src.Text(ctx, o.Encoding, s.Fitted)
	if err != nil {
		return 0
	}

	r := bufio.NewReader(text)
	switch head, _ := r.Peek(r.Size()); {
	case jsonHead.Match(head):
		return filekind.JSONLines
	case reprHead.Match(head):
		return printedByPython
	case tableHead.Match(head), chatsHead.Match(head):
		return filekind.CSV
	}
	return 0
}

// plainWarnings returns a warning if a split is read as plain text although it seems to hold records.
func (o *Language) plainWarnings(ctx context.Context, e *core.Env, s core.Split) []core.Warning {
	if o.HasExamples(s.Files.Path) {
		return nil
	}

	message := "the file is read as one document of plain text, "
	switch format := o.hiddenFormat(ctx, e, s); {
	case isCSV(s.Files.Path):
		message += "so the model is also trained on its header, separators and prompts; to read its rows, use " + remedy.Set("data.table", true) + ", or " + nameKeys()
	case format == printedByPython:
		message += "so the model is also trained on its keys, punctuation and prompts; to read its records, write them with json.dumps, not as Python prints them, to a file whose name ends in .jsonl"
	case format != 0:
		message += "so the model is also trained on its keys, punctuation and prompts; to read its records, rename it to end in " + format.Extension()
	case o.Prompt+o.Answer != "":
		message += "so it has no prompt and answer columns; if it is a table, give it the extension of its format, such as .csv or .jsonl"
	default:
		return nil
	}
	return []core.Warning{{Field: s.Path, File: s.Files.Path, Message: message}}
}
