package modelcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// longestPrompt is the maximum length of a prompt from standard input, in bytes.
const longestPrompt = 16 << 20

const generateHelp = `Generate text with a language model. MODEL is a model file, a folder or
hf://owner/name. Each token is printed as soon as it is generated. The same model, prompt,
seed and flags give the same text on every machine.

A chat model gets the prompt as a user's message, in the chat template that it was trained
with, and only its answer is printed; --raw bypasses the template. Other models continue
the prompt, which is printed first. Pretrained models use a KV cache, and stop at their
end token.

A model of "format: text" reads the last tokens, up to data.length of its job; each new
token costs up to a forward pass over them. It must not look ahead: attention and conv1d must be
causal, and recurrent layers must not be bidirectional. Its prompt may contain only
characters or words of the training text. Without a prompt, it begins as if after a line
break, or after a full stop if the vocabulary has no line break.

--tools offers a chat model functions to call. Its calls are printed as it writes them.

With --json, one object is printed: job, prompt, text (what follows the prompt), tokens,
finish_reason (stop at an end token or a stop string, or length), seed, weights_sha256, and
tool_calls if the text has calls of the form <tool_call>…</tool_call>.`

// generating holds the flags of `lockstep generate`.
type generating struct {
	prompt string
	system string
	raw    bool
	stops  []string
	tools  string            // tools is the path of a JSON file with the functions that the model may call.
	chat   model.ChatOptions // chat holds the functions that were read from the tools file.
	choice model.Choice
	json   bool
}

// NewGenerate returns the `lockstep generate` command.
func NewGenerate(r job.Reader) *cobra.Command {
	u := modelUse{job: jobfile.File{Reader: r}}
	var g generating
	cmd := &cobra.Command{
		Use:   "generate MODEL [--prompt TEXT]",
		Short: "Generate text with a language model",
		Long:  generateHelp,
		Example: `  lockstep generate hf://HuggingFaceTB/SmolLM2-135M-Instruct --prompt "Why is the sky blue?"
  lockstep generate shakespeare-gpt.safetensors --prompt "ROMEO:"
  lockstep generate shakespeare-gpt.safetensors --temperature 0.5 --seed 2 --prompt - < beginning.txt`,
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
				if g.chats(m) { // The trailing line break of a file is not part of the chat message.
					g.prompt = strings.TrimRight(g.prompt, "\r\n")
				}
			}
			return g.run(cmd.Context(), display.Raw(cmd.OutOrStdout()), cmd.ErrOrStderr(), m)
		},
	}
	u.addJob(cmd)
	u.addCompute(cmd)
	flags := cmd.Flags()
	flags.StringVarP(&g.prompt, "prompt", "p", "", "text to continue, or the message to a chat model; - reads standard input")
	flags.StringVar(&g.system, "system", "", "system message for a chat model; by default that of the training data or of the template")
	flags.BoolVar(&g.raw, "raw", false, "continue the prompt as it is, without the chat template")
	flags.IntVar(&g.choice.MaxTokens, "length", model.DefaultMaxTokens, "maximum number of tokens to generate")
	flags.Float64Var(&g.choice.Temperature, "temperature", 0.8, "1 samples with the model's probabilities; lower values prefer likely tokens, 0 always takes the likeliest")
	flags.IntVar(&g.choice.TopK, "top-k", 0, "sample only among this many of the likeliest tokens; 0 for all")
	flags.Float64Var(&g.choice.TopP, "top-p", 1, "sample only among the likeliest tokens that together have this probability")
	flags.Float64Var(&g.choice.RepetitionPenalty, "repetition-penalty", 1, "above 1, makes the tokens of the prompt and of the text so far less likely, as in transformers")
	flags.StringArrayVar(&g.stops, "stop", nil, "end the text before this string; may be repeated")
	flags.StringVar(&g.tools, "tools", "", "JSON file with the functions that a chat model may call, as in OpenAI's API")
	flags.Uint64Var(&g.choice.Seed, "seed", 0, "seed of the random choices")
	cliflag.JSON(cmd, &g.json)
	return cmd
}

// check validates the flags that can be checked without loading the model.
func (g *generating) check() error {
	switch {
	case g.choice.MaxTokens < 1:
		return usererr.Usage(fmt.Errorf("--length %d: expected a number of tokens, at least 1", g.choice.MaxTokens))
	case !(g.choice.Temperature >= 0) || math.IsInf(g.choice.Temperature, 0):
		return usererr.Usage(fmt.Errorf("--temperature %v: expected a number, at least 0", g.choice.Temperature))
	case g.choice.TopK < 0:
		return usererr.Usage(fmt.Errorf("--top-k %d: expected a number of tokens, or 0 for all", g.choice.TopK))
	case !(g.choice.TopP > 0 && g.choice.TopP <= 1):
		return usererr.Usage(fmt.Errorf("--top-p %v: expected a probability above 0 and at most 1", g.choice.TopP))
	case !(g.choice.RepetitionPenalty > 0) || math.IsInf(g.choice.RepetitionPenalty, 0):
		return usererr.Usage(fmt.Errorf("--repetition-penalty %v: expected a number above 0, where 1 is no penalty", g.choice.RepetitionPenalty))
	case slices.Contains(g.stops, ""):
		return usererr.Usage(errors.New("--stop is empty; give a string at which generation should stop"))
	case g.raw && g.tools != "":
		return usererr.Usage(errors.New("--tools needs the chat template, which --raw bypasses; use one of them"))
	case g.raw && g.system != "":
		return usererr.Usage(errors.New("--system needs the chat template, which --raw bypasses; use one of them"))
	}
	return nil
}

// readPrompt reads a prompt until EOF. It returns early if ctx is cancelled.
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
			return "", usererr.Usage(fmt.Errorf("the prompt is longer than %d bytes", longestPrompt))
		}
		return strings.TrimPrefix(string(r.text), "\ufeff"), r.err // Drop the byte order mark that some editors write.
	}
}

// chats reports whether the prompt is wrapped in the model's chat template.
func (g *generating) chats(m *opened) bool {
	return g.system != "" || g.tools != "" || m.Chats() && !g.raw
}

func (g *generating) start(m *opened) (*model.Continuation, error) {
	if !g.chats(m) {
		return m.Complete(g.prompt, g.choice)
	}
	if g.prompt == "" {
		return nil, errors.New("--prompt is missing: a chat model needs a message to answer; add --raw to generate text without a message")
	}
	var messages []model.Message
	if g.system != "" {
		messages = append(messages, model.Message{Role: "system", Content: g.system})
	}
	if g.tools != "" {
		text, err := os.ReadFile(g.tools)
		if err == nil {
			err = json.Unmarshal(bytes.TrimPrefix(text, []byte("\ufeff")), &g.chat.Tools)
		}
		if err != nil {
			return nil, fmt.Errorf("--tools %s: expected a JSON file with a list of functions: %w", g.tools, err)
		}
	}
	return m.ChatWith(append(messages, model.Message{Role: "user", Content: g.prompt}), g.chat, g.choice)
}

// run generates and prints text. A chat model's answer is printed alone, while a plain continuation is printed after
// its prompt.
func (g *generating) run(ctx context.Context, out, warn io.Writer, m *opened) error {
	text, err := g.start(m)
	switch {
	case errors.Is(err, model.ErrOtherData):
		return m.use.otherData(err)
	case err != nil:
		return usererr.Usage(err)
	}
	text.StopAt(g.stops...)
	if g.json {
		var all strings.Builder
		if err := writeTokens(ctx, &all, text); err != nil {
			return err
		}
		reason := map[bool]string{true: "stop", false: "length"}[text.Stopped()]
		_, calls := model.ParseToolCallsOf(all.String(), g.chat.Tools)
		return display.JSONLine(out, generated{m.Name(), g.prompt, all.String(), text.Tokens(), reason, g.choice.Seed, m.SHA256(), calls})
	}
	if !g.chats(m) {
		if _, err := io.WriteString(out, g.prompt); err != nil {
			return err
		}
	}
	err = writeTokens(ctx, out, text)
	_, ended := fmt.Fprintln(out)
	switch {
	case err != nil || text.Stopped():
	case text.Tokens() < g.choice.MaxTokens:
		fmt.Fprintf(warn, "lockstep: warning: the text is cut off after %d tokens: the model's context is full\n", text.Tokens())
	case g.chats(m):
		fmt.Fprintf(warn, "lockstep: warning: the answer is cut off after %d tokens; raise --length\n", text.Tokens())
	}
	return errors.Join(err, ended)
}

// writeTokens generates tokens, and writes each one as soon as it is available.
func writeTokens(ctx context.Context, out io.Writer, text *model.Continuation) error {
	for ctx.Err() == nil {
		next, err := text.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if _, err := io.WriteString(out, next); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// generated is the output of generate --json.
type generated struct {
	Job           string           `json:"job"`
	Prompt        string           `json:"prompt"`
	Text          string           `json:"text"`
	Tokens        int              `json:"tokens"`
	FinishReason  string           `json:"finish_reason"`
	Seed          uint64           `json:"seed"`
	WeightsSHA256 string           `json:"weights_sha256"`
	ToolCalls     []model.ToolCall `json:"tool_calls,omitempty"`
}
