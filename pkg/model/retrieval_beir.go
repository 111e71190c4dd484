package model

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// maxLine is the maximum length of a line in a BEIR file, in bytes.
const maxLine = 64 << 20

// openBEIR opens a folder in the BEIR format, with corpus.jsonl, queries.jsonl and qrels/test.tsv. qrels, if not empty,
// replaces the last of these. It returns the queries that have a relevant document, and a source that reads the corpus
// on demand.
func openBEIR(dir, qrels string) ([]query, documentSource, error) {
	qrels = cmp.Or(qrels, filepath.Join(dir, "qrels", "test.tsv"))
	corpus := textsOf(filepath.Join(dir, "corpus.jsonl"))
	if err := corpus(func(document) error { return fs.SkipAll }); !errors.Is(err, fs.SkipAll) {
		return nil, nil, cmp.Or(err, fmt.Errorf("corpus.jsonl of %s has no documents", dir))
	}
	relevant, err := readQrels(qrels)
	if err != nil {
		return nil, nil, err
	}
	var queries []query
	err = textsOf(filepath.Join(dir, "queries.jsonl"))(func(q document) error {
		if relevant[q.ID] != nil {
			queries = append(queries, query{Text: q.Text, Relevant: relevant[q.ID]})
			delete(relevant, q.ID)
		}
		return nil
	})
	if err == nil && len(relevant) > 0 {
		err = fmt.Errorf("queries.jsonl of %s lacks %d of the queries of %s; check that both files come from the same dataset", dir, len(relevant), qrels)
	}
	return queries, corpus, err
}

// readQrels reads a file of relevance judgments. It returns, for each query ID, the set of document IDs that have a
// positive score.
func readQrels(path string) (map[string]map[string]bool, error) {
	relevant, first := map[string]map[string]bool{}, true
	err := eachLine(path, func(line string) error {
		query, document, score, err := parseJudgment(line)
		if header := first && err != nil && strings.HasSuffix(line, "score"); header {
			err = nil
		}
		first = false
		if score > 0 {
			if relevant[query] == nil {
				relevant[query] = map[string]bool{}
			}
			relevant[query][document] = true
		}
		return err
	})
	if err == nil && len(relevant) == 0 {
		err = fmt.Errorf("%s marks no document as relevant; give relevant documents a score above 0", path)
	}
	return relevant, err
}

// parseJudgment parses one line of relevance judgments, in the BEIR or the TREC format.
func parseJudgment(line string) (query, document string, score float64, err error) {
	fields := strings.Split(line, "\t")
	if len(fields) == 1 {
		fields = strings.Fields(line)
	}
	if n := len(fields); n == 3 || n == 4 {
		if score, err = strconv.ParseFloat(fields[n-1], 64); err == nil {
			return fields[0], fields[n-2], score, nil
		}
	}
	return "", "", 0, errors.New("expected the id of a query, the id of a document and a score, separated by tabs")
}

// textsOf returns the documents or queries of a JSON Lines file.
func textsOf(path string) documentSource {
	return func(f func(document) error) error {
		// stopped is the error that the callback returned. It is passed on without a line number, because the line's
		// content is not at fault.
		var stopped error
		err := eachLine(path, func(line string) error {
			d, err := parseDocument(line)
			if err == nil {
				stopped = f(d)
			}
			return cmp.Or(err, stopped)
		})
		return cmp.Or(stopped, err)
	}
}

// parseDocument parses one line of the corpus or of the queries. If the line has a title, it is prepended to the text.
func parseDocument(line string) (d document, err error) {
	var object struct {
		ID    json.RawMessage `json:"_id"`
		Title string          `json:"title"`
		Text  *string         `json:"text"`
	}
	if json.Unmarshal([]byte(line), &object) == nil && object.Text != nil && json.Unmarshal(object.ID, &d.ID) != nil {
		var number json.Number
		// The ID is not a string, so try a number. Any other value leaves the ID empty, which is reported below.
		_ = json.Unmarshal(object.ID, &number)
		d.ID = number.String()
	}
	if d.ID == "" {
		return d, errors.New(`expected a JSON object with "_id", "text" and optionally "title"`)
	}
	d.Text = strings.TrimSpace(object.Title + " " + *object.Text)
	return d, nil
}

// eachLine calls f with the lines of a file that are not blank.
func eachLine(path string, f func(string) error) error {
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("%w; a corpus is a folder with corpus.jsonl, queries.jsonl and qrels/test.tsv, as in BEIR", err)
	}
	defer file.Close() // Ignore the error: the file is only read.
	lines, n := bufio.NewScanner(file), 1
	for lines.Buffer(nil, maxLine); lines.Scan(); n++ {
		if line := strings.TrimSpace(strings.TrimPrefix(lines.Text(), "\ufeff")); line != "" {
			if err = f(line); err != nil {
				break
			}
		}
	}
	if err = cmp.Or(err, lines.Err()); err != nil {
		return fmt.Errorf("%s, line %d: %w", path, n, err)
	}
	return nil
}
