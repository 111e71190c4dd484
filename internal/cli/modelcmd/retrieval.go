package modelcmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// addPrompt adds the flag --prompt, which selects the prefix that an embedding model puts before each text.
func (u *modelUse) addPrompt(cmd *cobra.Command) {
	cmd.Flags().StringVar(&u.prompt, "prompt", "", "for text embeddings: the name of the prompt before each text, such as query or document (default: default)")
	u.choosesPrompt = true
}

// notePrompts prints a note if an embedding model has special prompts for queries and documents, but the user has not
// chosen one with --prompt.
func (u *modelUse) notePrompts(m *model.Model) {
	all := m.Prompts()
	if u.choosesPrompt && u.prompt == "" && !u.readsJob() && (all["query"] != all["default"] || all["document"] != all["default"]) {
		fmt.Fprintf(u.stderr(), "lockstep: note: the model expects %q before queries and %q before documents, but the texts get %q; choose with --prompt query or --prompt document\n",
			all["query"], all["document"], all["default"])
	}
}

// readsJob reports whether the command reads a split of the job's data, as opposed to a file of new records.
func (u *modelUse) readsJob() bool { return u.split != "" && u.records == "" }

// rank computes retrieval metrics on the evaluation records. It returns nil unless the model is an embedding model or a
// reranker.
func (o *opened) rank(ctx context.Context) (*runner.RetrievalReport, error) {
	if !o.Ranks() {
		return nil, nil
	}
	if o.use.records != "" {
		r, err := o.RankFile(ctx, o.use.records)
		return runner.NewRetrievalReport(r, nil), err
	}
	s, err := o.stream()
	if err != nil {
		return nil, err
	}
	r, err := o.RankStream(ctx, s)
	return runner.NewRetrievalReport(r, nil), err
}

// evalCorpus implements `lockstep eval --corpus`, which measures retrieval on a corpus of documents and queries.
func (u *modelUse) evalCorpus(cmd *cobra.Command, c *cliflag.Corpus, asJSON bool) error {
	if u.records != "" || cmd.Flags().Changed("data") {
		return usererr.Usage(errors.New("--corpus already gives the texts to evaluate on, so leave out --records and --data"))
	}
	u.split = ""
	if u.isPublished() {
		u.published.Text = []string{"text"}
		if c.Retriever != nil {
			u.published.Text = []string{"query", "document"}
		}
	}
	m, err := u.open(cmd.Context())
	if err != nil {
		return err
	}
	defer m.Close()
	r, err := m.RankCorpus(cmd.Context(), c.Corpus)
	if err != nil {
		return errors.Join(cmd.Context().Err(), usererr.Usage(err))
	}
	report := runner.NewRetrievalReport(r, nil)
	if !asJSON {
		return report.Print(cmd.OutOrStdout())
	}
	return display.JSONLine(cmd.OutOrStdout(), struct {
		Job           string                  `json:"job"`
		Retrieval     *runner.RetrievalReport `json:"retrieval"`
		WeightsSHA256 string                  `json:"weights_sha256"`
	}{m.Name(), report, m.SHA256()})
}
