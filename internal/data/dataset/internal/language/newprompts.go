package language

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// eachPrompt reads the records that the model should answer, and calls f with each of them. The Prompt field of a
// record holds its tokens.
func (o *Language) eachPrompt(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	p, err := o.Prompter(m)
	if err != nil {
		return err
	}
	if e.Copied != "" { // Standard input has no file extension, so detect the format from its first bytes.
		src, err := e.Open(s.Path, s.Files.Path)
		if err != nil {
			return err
		}
		s.Files.Path += o.formatOf(src.Head()).Extension()
		_ = src.Close() // Ignore the error: the file was only read.
	}
	records := o.splitRecords
	var misnamed bool
	if filekind.Holds(s.Files.Path, filekind.Text) {
		records, misnamed = o.promptLines, o.hiddenFormat(ctx, e, s) == filekind.JSONLines
	} else if !o.forSplit(ctx, e, s).HasExamples(s.Files.Path) {
		return &core.Error{Path: s.Path, File: s.Files.Path, Msg: "the file's extension is not a known format; expected .txt (one prompt per line), .jsonl, .json, .csv, .tsv, .xlsx or .parquet"}
	}
	n, keys, markup := int64(-1), o.keys(s), o.markup(p.encoder)
	warned := "" // warned is the last file that got a warning about empty lines.
	var outdated bool
	return records(ctx, e, s, func(src *datafile.File, record []byte, at place) error {
		n++
		r := core.Record{Number: n, Line: at.line, ID: at.id, Kept: kept(record, at.id, s.Keep), Warnings: core.NewNotes(at.table)}
		if misnamed && n == 0 {
			r.Warnings = append(r.Warnings, core.Warning{Field: s.Path, File: at.file, Message: "each line is read as one prompt, including its JSON keys and punctuation; to read the lines as JSON records, rename the file to end in .jsonl"})
		}
		if at.blank > 0 && warned != at.file {
			warned = at.file
			r.Warnings = append(r.Warnings, core.Warning{Field: s.Path, File: at.file, Line: at.blank, Message: "empty lines are skipped and get no answer; this is the first"})
		}
		x, err := parse(src.Field, keys, record, at)
		if err = cmp.Or(checkRecord(src, record, at), err); err == nil {
			markup.Revise(&x)
			r.Prompt, err = p.prompt(x, markup, m.Fit.Chat)
		}
		if err == nil && x.Outdated != "" && !outdated && !slices.Equal(r.Prompt, p.newestPrompt(keys, record, markup, m.Fit.Chat)) {
			outdated = true
			r.Warnings = append(r.Warnings, core.Warning{Field: "data.rules", File: at.file, Line: at.line,
				Message: x.Outdated + " (this is the first), because the model uses an older version of the parsing rules; use " + useRules(x.neededRules())})
		}
		err = cmp.Or(err, p.input.CheckEmbeddings(r.Prompt))
		if err != nil && !errors.As(err, &r.Err) {
			r.Err = at.errorf(s.Path, "%v", err)
		}
		return f(&r)
	})
}

// newestPrompt returns the prompt that a record would have under the newest version of data.rules, or nil if the record
// is invalid.
func (p *Prompter) newestPrompt(keys fieldKeys, record []byte, markup chatMarkup, chats bool) (prompt []int32) {
	keys.Rules = rules.Newest
	if x, err := keys.Parse(record); err == nil {
		prompt, _ = p.prompt(x, markup, chats)
	}
	return prompt
}

// formatOf guesses the format of a file of prompts from head, the file's first bytes. It chooses CSV if the first line
// contains the name of a prompt column.
func (o *Language) formatOf(head string) filekind.Class {
	head = strings.TrimLeft(head, "\ufeff \t\r\n")
	first, _, _ := strings.Cut(head, "\n")
	columns := strings.FieldsFunc(first, func(r rune) bool { return strings.ContainsRune(",;\t\"\r", r) })
	switch {
	case strings.HasPrefix(head, "{"), strings.HasPrefix(head, "["), filekind.Sniff(head, filekind.Parquet).Class != 0:
		return filekind.JSONLines
	case slices.ContainsFunc([]string{o.Prompt, "prompt", "text", "messages", "conversations", "instruction"}, func(name string) bool { return slices.Contains(columns, name) }):
		return filekind.CSV
	}
	return filekind.Text
}

// maxPromptBytes is the maximum length of a line in a text file of prompts.
const maxPromptBytes = 64 << 20

// promptLines reads a text file with one prompt per line. It calls f for each non-blank line, with a JSON record that
// holds the line as its prompt.
func (o *Language) promptLines(ctx context.Context, e *core.Env, s core.Split, f func(*datafile.File, []byte, place) error) error {
	src, err := e.Open(s.Path, s.Files.Path)
	if err != nil {
		return err
	}
	defer src.Close() // Ignore the error: the file is only read.
	text, err := src.Text(ctx, o.Encoding, false)
	if err != nil {
		return err
	}

	lines := bufio.NewScanner(text)
	lines.Buffer(make([]byte, datafile.TextRun), maxPromptBytes)
	at := place{field: s.Path, file: src.Name, line: 1}
	// After a read error, Scan may still return an incomplete line, so check Err as well.
	for ; lines.Scan() && lines.Err() == nil; at.line++ {
		line := lines.Bytes()
		if len(bytes.TrimSpace(line)) == 0 {
			at.blank = cmp.Or(at.blank, at.line)
			continue
		}
		if utf8.Valid(line) { // Pass invalid UTF-8 on unchanged, so that the caller reports it.
			// Marshaling strings cannot fail.
			line, _ = json.Marshal(map[string]string{cmp.Or(o.Prompt, "prompt"): string(line)})
		}
		if err := f(src, line, at); err != nil {
			return err
		}
	}

	switch err := lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return src.LineErrorf(at.line, "the line is longer than %d MiB; write one prompt per line", maxPromptBytes>>20)
	case err != nil:
		return src.Unreadable(err)
	}
	return nil
}

// kept returns the values of the given keys in a JSON record, so that they can be copied to the output. A string is
// returned as it is, another value as JSON text, and a missing value as "".
//
// The argument id is the key under which the whole record is stored in its JSON document. If the caller asks for "id"
// and the record has no such field, that argument is returned in its place.
func kept(record []byte, id string, keys []string) (values []string) {
	var object map[string]json.RawMessage
	_ = json.Unmarshal(record, &object) // Ignore the error: parse reports invalid JSON.
	for _, key := range keys {
		text := ""
		if key == "id" && object[key] == nil {
			text = id
		} else if json.Unmarshal(object[key], &text) != nil {
			text = string(object[key])
		}
		values = append(values, text)
	}
	return values
}
