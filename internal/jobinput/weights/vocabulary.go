package weights

import (
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// These are lockstep's names for tokens 0 and 1 in the vocabulary of a dataset's manifest.
const (
	padToken     = "<pad>"
	unknownToken = "<unknown>"
)

// A vocabulary file is limited in size because its tokens become part of the dataset's manifest, which is sent along
// with the job.
const (
	maxTokens          = 100_000
	maxVocabularyBytes = 16 << 20
)

// readVocabulary reads the file in start.vocabulary, and returns the token for each row of the embedding in
// start.weights. The padding token and the unknown token are renamed to lockstep's names for them. The file's content
// is also written to digest.
func readVocabulary(s *job.Start, root string, digest io.Writer) ([]string, error) {
	f, err := s.Scope.Open(s.Scope.Path(root, s.Vocabulary))
	if err != nil {
		return nil, fieldErrorf("start.vocabulary", "%v", err)
	}
	defer f.Close() // The file is only read, so an error from Close does not matter.
	text, err := io.ReadAll(io.TeeReader(io.LimitReader(f, maxVocabularyBytes+1), digest))
	if err != nil {
		return nil, fieldErrorf("start.vocabulary", "%v", err)
	}
	tokens, err := parseVocabulary(strings.TrimPrefix(string(text), "\ufeff"), filepath.Ext(s.Vocabulary) == ".json")
	switch {
	case len(text) > maxVocabularyBytes || len(tokens) > maxTokens:
		return nil, fieldErrorf("start.vocabulary", "%s exceeds the limit of %d tokens or %d MiB; keep only the most frequent tokens, "+
			"both in this file and in the embedding",
			s.Vocabulary, maxTokens, maxVocabularyBytes>>20)
	case err != nil:
		return nil, fieldErrorf("start.vocabulary", "%s: %v", s.Vocabulary, err)
	}
	rename := func(to string, aliases ...string) {
		i := slices.IndexFunc(tokens, func(t string) bool { return slices.Contains(aliases, unicode15.ToLower(t)) })
		if i >= 0 && !slices.Contains(tokens, to) {
			tokens[i] = to
		}
	}
	rename(padToken, "[pad]", "<pad>")
	rename(unknownToken, "[unk]", "<unk>", "<oov>")
	for i, at := range places(tokens, tokens) {
		if at != i {
			return nil, fieldErrorf("start.vocabulary", "%s lists %q twice, for rows %d and %d; each row needs a token of its own", s.Vocabulary, tokens[i], i, at)
		}
	}
	return tokens, nil
}

// parseVocabulary reads one token per line, or a JSON object from tokens to row numbers.
func parseVocabulary(text string, isJSON bool) ([]string, error) {
	if !isJSON {
		return strings.Split(strings.TrimRight(strings.ReplaceAll(text, "\r\n", "\n"), "\n"), "\n"), nil
	}
	var rows map[string]int
	if err := json.Unmarshal([]byte(text), &rows); err != nil {
		return nil, fmt.Errorf("expected a JSON object that maps tokens to row numbers: %w", err)
	}
	tokens, seen := make([]string, len(rows)), make([]bool, len(rows))
	for token, row := range rows {
		if row < 0 || row >= len(rows) || seen[row] {
			return nil, fmt.Errorf("the vocabulary has a repeated or out-of-range row number; "+
				"its %d tokens must be numbered from 0 to %d", len(rows), len(rows)-1)
		}
		tokens[row], seen[row] = token, true
	}
	return tokens, nil
}

// specialFirst reorders tokens as a dataset's manifest requires: first the padding token, then the unknown token, then
// all others.
func specialFirst(tokens []string) []string {
	special := []string{padToken, unknownToken}
	return append(special, slices.DeleteFunc(slices.Clone(tokens), func(t string) bool { return slices.Contains(special, t) })...)
}
