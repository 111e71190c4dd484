package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// longestPrompt is the maximum length of a prompt from standard input, in bytes.
const longestPrompt = 16 << 20

// generating holds the flags of generate.
type generating struct {
	prompt string
	length int
	choice model.Choice
	json   bool
}

func newGenerate(r job.Reader) *cobra.Command {
	u := modelUse{job: jobFile{reader: r}}
	var g generating
	cmd := &cobra.Command{
		Use:   "generate MODEL --job FILE",
		Short: "Generate text with a language model",
		Long: `Generate text with a language model. The model must be trained on data of "format:
text". The prompt is printed first, and then each token as soon as it is generated. The
same model, prompt, seed and flags give the same text on every machine.

The model reads the last tokens of the text, up to data.length of the job; each new
token costs a forward pass over them. At every position it must predict the next token
without looking ahead: attention must be causal, and recurrent layers must not be
bidirectional. A prompt may contain only characters or words of the training text.
Without a prompt, the text begins as if after a line break, or after a full stop if the
vocabulary has no line break.

The model file contains the vocabulary; the training data is read only if another
program wrote the file. With --json, one object is printed: job, prompt, text (what
follows the prompt), tokens, seed, weights_sha256.`,
		Example: `  lockstep generate shakespeare-gpt.safetensors --job examples/shakespeare-gpt/job.yaml --prompt "ROMEO:"
  lockstep generate shakespeare-gpt.safetensors --job examples/shakespeare-gpt/job.yaml --temperature 0.5 --seed 2 --prompt - < beginning.txt`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := g.check(); err != nil {
				return err
			}
			u.path = args[0]
			m, err := u.open(cmd.Context())
			if err != nil {
				return err
			}
			defer m.Close()
			if g.prompt == "-" {
				if g.prompt, err = readPrompt(cmd.Context(), cmd.InOrStdin()); err != nil {
					return err
				}
			}
			return g.run(cmd.Context(), cmd.OutOrStdout(), m)
		},
	}
	u.addJob(cmd)
	u.addThreads(cmd)
	flags := cmd.Flags()
	flags.StringVarP(&g.prompt, "prompt", "p", "", "text to continue; - reads standard input")
	flags.IntVar(&g.length, "length", 500, "number of tokens to generate")
	flags.Float64Var(&g.choice.Temperature, "temperature", 0.8, "1 samples with the model's probabilities; lower values prefer likely tokens, 0 always takes the likeliest")
	flags.IntVar(&g.choice.TopK, "top-k", 0, "sample only among this many of the likeliest tokens; 0 for all")
	flags.Uint64Var(&g.choice.Seed, "seed", 0, "seed of the random choices")
	addJSON(cmd, &g.json)
	return cmd
}

// check reports what is wrong with the flags, whatever the model is.
func (g *generating) check() error {
	switch {
	case g.length < 1:
		return usageError{fmt.Errorf("--length %d: expected a number of tokens, at least 1", g.length)}
	case !(g.choice.Temperature >= 0) || math.IsInf(g.choice.Temperature, 0):
		return usageError{fmt.Errorf("--temperature %v: expected a number, at least 0", g.choice.Temperature)}
	case g.choice.TopK < 0:
		return usageError{fmt.Errorf("--top-k %d: expected a number of tokens, or 0 for all", g.choice.TopK)}
	}
	return nil
}

// readPrompt reads a prompt until the end of in, or until ctx ends.
func readPrompt(ctx context.Context, in io.Reader) (string, error) {
	type result struct {
		text []byte
		err  error
	}
	done := make(chan result, 1)
	go func() {
		text, err := io.ReadAll(io.LimitReader(in, longestPrompt+1))
		done <- result{text, err}
	}()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case r := <-done:
		if r.err == nil && len(r.text) > longestPrompt {
			return "", usageError{fmt.Errorf("the prompt is longer than %d bytes", longestPrompt)}
		}
		return strings.TrimPrefix(string(r.text), "\ufeff"), r.err // some editors write a byte order mark
	}
}

// run prints the prompt and its continuation.
func (g *generating) run(ctx context.Context, out io.Writer, m *opened) error {
	text, err := m.Continue(g.prompt, g.choice)
	switch {
	case errors.Is(err, model.ErrOtherData):
		return m.use.otherData(err)
	case err != nil:
		return usageError{err}
	}
	if g.json {
		var all strings.Builder
		if err := g.write(ctx, &all, text); err != nil {
			return err
		}
		return jsonLine(out, generated{m.Name(), g.prompt, all.String(), g.length, g.choice.Seed, m.SHA256()})
	}
	if _, err := io.WriteString(out, g.prompt); err != nil {
		return err
	}
	err = g.write(ctx, out, text)
	_, ended := fmt.Fprintln(out)
	return errors.Join(err, ended)
}

// write generates the tokens and writes each of them at once.
func (g *generating) write(ctx context.Context, out io.Writer, text *model.Continuation) error {
	for range g.length {
		if err := ctx.Err(); err != nil {
			return err
		}
		next, err := text.Next()
		if err != nil {
			return err
		}
		if _, err := io.WriteString(out, next); err != nil {
			return err
		}
	}
	return nil
}

// generated is the output of generate --json.
type generated struct {
	Job           string `json:"job"`
	Prompt        string `json:"prompt"`
	Text          string `json:"text"`
	Tokens        int    `json:"tokens"`
	Seed          uint64 `json:"seed"`
	WeightsSHA256 string `json:"weights_sha256"`
}
