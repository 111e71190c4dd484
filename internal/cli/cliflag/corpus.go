package cliflag

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// Corpus holds the flags that select a corpus on which retrieval quality is measured.
type Corpus struct {
	model.Corpus
	RetrieverName string
}

// Add registers the corpus flags in a flag set.
func (c *Corpus) Add(f *pflag.FlagSet) {
	f.StringVar(&c.Dir, "corpus", "", "folder to measure retrieval on, with corpus.jsonl, queries.jsonl and qrels/test.tsv as in BEIR")
	f.StringVar(&c.Qrels, "qrels", "", "another file with the relevant documents of --corpus")
	f.StringVar(&c.RetrieverName, "retriever", "", "for a reranker: the model of embeddings that finds its candidates in --corpus")
	f.IntVar(&c.Candidates, "candidates", 100, "how many documents --retriever finds for each query")
}

// Open checks the flags and the files, and opens the retriever. The caller must call Close.
func (c *Corpus) Open(ctx context.Context, o model.Options, stderr io.Writer) error {
	switch {
	case c.Dir == "" && c.Qrels+c.RetrieverName != "":
		return usererr.Usage(errors.New("--qrels and --retriever need --corpus, which is missing"))
	case c.Dir == "":
		return nil
	case c.Candidates < 1:
		return usererr.Usage(errors.New("--candidates must be at least 1"))
	}
	err := c.Check()
	switch info, _ := os.Stat(c.RetrieverName); { // Ignore the Stat error, because opening the model reports a missing file.
	case err != nil || c.RetrieverName == "":
	case hub.IsRef(c.RetrieverName) || info != nil && info.IsDir():
		d, end := display.Downloads(stderr)
		defer end()
		c.Retriever, err = model.OpenPretrained(ctx, prepare.Use{Model: c.RetrieverName, Text: []string{"text"}, Downloads: d}, o)
	default:
		c.Retriever, err = model.Open(c.RetrieverName, o)
	}
	if err != nil {
		return usererr.Usage(err)
	}
	return nil
}

// Close closes the retriever, if there is one.
func (c *Corpus) Close() {
	if c.Retriever != nil {
		_ = c.Retriever.Close() // Ignore the error: closing a model only frees memory.
	}
}
