package language

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/text"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Language holds the options of data for a pretrained language model. The data are a text file, or documents and
// conversations in JSON or in a table.
//
// A record is a token sequence of variable length, and its targets are the same tokens shifted by one position. In a
// conversation, a mask restricts the loss to the answers.
type Language struct {
	// Template, if not empty, replaces the model's chat template. It is the text of a Jinja template, "chatml" for the
	// built-in template, or NoTemplate for none.
	Template string
	// TemplateArguments are boolean and string variables for the chat template. A record's own arguments override them.
	TemplateArguments map[string]any
	// Prompt and Answer are the keys or columns that hold the user's message and its answer. They default to "prompt"
	// and "completion".
	Prompt, Answer string
	// Table reads a CSV file as a table with one record per row. Otherwise a CSV file is read as plain text, unless
	// Prompt or Answer is set.
	Table bool
	// Encoding is the character encoding of the files. If it is "", the encoding is detected.
	Encoding string
	// Rules is the version of the rules for reading and formatting conversations. The value 0 means version 5.
	Rules int
	// Tokenizers specifies the model's tokenizer, including the maximum number of tokens in a record.
	Tokenizers []core.Tokenizer
	// Context is the model's context length in tokens, or 0 if it is unknown. Warnings never suggest a record length
	// above it.
	Context int
}

// Reader implements Options. It is for package dataset; programs do not call it.
func (o *Language) Reader() core.Reader {
	return core.Reader{Fit: o.fit, Planes: o.planes, Load: o.load, Each: o.each, Values: o.values, Hooks: o.hooks()}
}

// LanguageInput is the name of the model input that holds the tokens in the "language" format.
const LanguageInput = "text"

const languageTarget = "next_token"

// maxLength is the largest allowed value of the job field data.length.
const maxLength = 1 << 16

// Format returns the catalog entry of the "language" format, with its job fields and their decoder.
func Format() core.Format {
	return core.Format{
		Entry: nn.Entry{
			Name: "language",
			Summary: "data for fine-tuning a language model, optionally compressed. It can be a plain text file, or records in JSON Lines, JSON, " +
				"Parquet, Excel or CSV. A record has `text`, `messages`, `prompt` and `completion`, ShareGPT's `conversations`, or Alpaca's `instruction`. In " +
				"a conversation, only the answers count in the loss",
			Fields: append(core.FilesFields("path"), core.SplitterField(), core.UnseenField(), core.EncodingField(),
				nn.Field{Name: "length", Type: nn.TypeInteger, Min: core.Bound(4), Max: core.Bound(maxLength),
					Summary: "the maximum number of tokens per record. The default is 512 for plain text and 1024 for JSON and tables, or up to 4096 if the " +
						"conversations need it. Longer documents are split. A conversation that is too long loses its later turns and then the middle of its prompt, " +
						"and is skipped if its answer still does not fit"},
				nn.Field{Name: "prompt", Type: nn.TypeText, Summary: "the key or column with the user's message; by default prompt"},
				nn.Field{Name: "answer", Type: nn.TypeText, Summary: "the key or column with the answer to learn; by default completion"},
				nn.Field{Name: "table", Type: nn.TypeBoolean,
					Summary: "reads a .csv or .tsv file as a table with one record per row, instead of as plain text. lockstep does so automatically if you " +
						"set `prompt` or `answer`, if you leave out `format`, or if the file has columns such as prompt and completion"},
				nn.Field{Name: "template", Type: nn.TypeText,
					Summary: "a Jinja chat template to use instead of the model's own. `chatml` selects the built-in template, which supports tool calls. " +
						"`none` appends each completion directly to its prompt"},
				nn.Field{Name: "template_arguments", Type: nn.TypeMapping,
					Summary: "variables that are passed to the chat template in training and generation. A record's `chat_template_kwargs` override them, " +
						"and can also set other variables",
					Fields: []nn.Field{
						{Name: "enable_thinking", Type: nn.TypeBoolean, Summary: "false turns off the thinking block of Qwen3 and SmolLM3"},
						{Name: "date_string", Type: nn.TypeText, Summary: "the date in the system message of Llama 3"},
					}},
				core.RulesField(), core.TokenizersField()),
		},
		Decode: func(a nn.Args, bad core.Reporter) core.Options {
			core.CheckEncoding(a.Text("encoding"), bad)
			if t := a.Text("template"); t != "" && t != NoTemplate && t != chatMLName && !strings.Contains(t, "messages") {
				bad("template", "the template does not use the variable messages; expected the source of a Jinja chat template, %s or %s", chatMLName, NoTemplate)
			}
			if column := a.Text("answer"); column != "" && column == cmp.Or(a.Text("prompt"), "prompt") {
				bad("answer", "%q is already the prompt column; choose a different column for the answers", column)
			}
			return &Language{Template: a.Text("template"), TemplateArguments: a.Mapping("template_arguments"),
				Prompt: a.Text("prompt"), Answer: a.Text("answer"), Table: a.Bool("table"),
				Encoding: a.Text("encoding"), Rules: a.Int("rules"), Tokenizers: core.DecodeTokenizers(a)}
		},
	}
}

func (o *Language) encoder(m *shard.Manifest) (c exampleEncoder, err error) {
	t := m.Fit.TokenizerOf(LanguageInput)
	if t == nil || t.Loaded == nil {
		return c, &core.Error{Path: "data.format", Msg: `data of format "language" needs a pretrained language model. Choose one, as in ` +
			remedy.Set("model", "hf://distilbert/distilgpt2") + ". To train a model from scratch, use " + remedy.Set("data.format", "text")}
	}
	c.Tokenizer, c.Length = t.Loaded, t.Length
	if c.Tokenizer.Special().EOS < 0 {
		return c, &core.Error{Path: "model", Msg: "the tokenizer has no end token, so the model could not learn to stop; set eos_token in tokenizer_config.json"}
	}
	c.Chat, err = o.FittedChat(c.Tokenizer, m.Fit)
	if c.Chat != nil && !rules.Version(o.Rules).ChatsAsInTransformers() {
		c.Chat, c.Verbatim = c.Chat.Legacy(), true
	}
	return c, err
}

// markup returns the chatMarkup that recognizes examples to which the chat template has already been applied. Under
// older versions of data.rules it returns the zero value, which recognizes none.
func (o *Language) markup(c exampleEncoder) (m chatMarkup) {
	if rules.Version(o.Rules).ChatsAsInGeneration() {
		m = c.Markup()
	}
	return m
}

func languageInput(fit shard.Fit) shard.Input {
	t := fit.TokenizerOf(LanguageInput)
	return shard.Input{
		Features: []shard.Feature{core.PretrainedFeature(t, []string{LanguageInput})},
		Targets:  []shard.Target{{Name: languageTarget, Kind: shard.Class, Classes: t.Size, Shape: []int{t.Length}, Along: LanguageInput}},
	}
}

// given implements core.Hooks.Given. It describes the model's input in the manifest, for a pretrained model that is
// used as published and therefore has no training data. The model counts as a chat model if it has a chat template.
func (o *Language) given(m *shard.Manifest, _ []string) error {
	c, err := o.encoder(m)
	if err == nil {
		m.Input, m.Fit.Chat = languageInput(m.Fit), c.Chat != nil
	}
	return err
}

// fit stores the model's input and the record layout in the manifest. It also records how the training data prompt the
// model, so that generation can prompt it in the same way: whether they are chats, and which system message and
// template arguments they share.
func (o *Language) fit(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	c, err := o.encoder(m)
	if err != nil {
		return nil, err
	}
	m.Input = languageInput(m.Fit)
	m.Planes, err = o.planes(m, true)
	if err != nil || !o.HasExamples(s.Files.Path) || c.Chat == nil {
		return nil, err
	}
	markup := o.markup(c)
	var shared sharedSettings
	err = o.examples(ctx, e, s, markup, func(x *parsedRecord) error {
		if !x.isAnsweredChat() {
			return nil
		}
		m.Fit.Chat = true
		if x.formatted {
			m.Fit.Formatted = true
			m.Fit.Omitted = cmp.Or(m.Fit.Omitted, markup.Omitted(x.example))
		}
		shared.add(x, markup)
		return nil
	})
	m.Fit.System, m.Fit.TemplateArguments = shared.under(rules.Version(o.Rules))
	return nil, err
}

// ErrGenerates means that a language model was asked to predict a target. Give it prompts instead.
var ErrGenerates = errors.New("a language model writes text instead of predicting a target; use `lockstep generate MODEL --prompt TEXT`, " +
	"`lockstep predict MODEL --records FILE` for a file of prompts, or `lockstep eval` to score its answers")

func (o *Language) planes(m *shard.Manifest, _ bool) ([]shard.Plane, error) {
	if len(m.Input.Features) != 1 || len(m.Input.Features[0].Shape) != 1 {
		return nil, errors.New("the model was not trained on data of format language; use the job that trained it")
	}
	text := m.Input.Features[0]
	return []shard.Plane{
		{Role: shard.RoleTokens, Name: LanguageInput, Type: core.TokenType(text.Tokens), Count: text.Shape[0], Variable: true},
		{Role: shard.RoleClass, Name: languageTarget, Type: core.TokenType(text.Tokens), Count: text.Shape[0], Variable: true},
		{Role: shard.RoleMask, Name: languageTarget, Type: shard.U8, Count: text.Shape[0], Variable: true},
	}, nil
}

func (o *Language) values(*shard.Manifest) (core.ValueEncoder, error) { return nil, ErrGenerates }

func (o *Language) each(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	if s.Unlabelled {
		return o.eachPrompt(ctx, e, s, m, f)
	}
	return core.EachOf(ctx, o, e, s, m, f)
}

func (o *Language) load(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	if s.Unlabelled {
		return nil, ErrGenerates
	}
	p, err := o.Prompter(m)
	if err != nil {
		return nil, err
	}
	if !rules.Version(o.Rules).ChatsAsInGeneration() {
		p.system, p.arguments = "", ""
	}
	o = o.forSplit(ctx, e, s)
	w := newSequenceWriter(ctx, p, s, m)
	w.markup, w.queue = o.markup(p.encoder), offload.NewQueue(ctx, e.Threads, p.Tokenizer())
	w.found.context = o.Context
	defer w.queue.Close()
	stored, err := e.Fill(s.Files.Path, m, func(put func(planes ...[]byte) error) error {
		w.put = put
		err := o.write(ctx, e, s, w)
		// An error in a queued record takes precedence, because that record comes before the point where reading
		// failed.
		return cmp.Or(w.queue.Flush(), err)
	})
	if err != nil {
		return nil, err
	}
	t := &core.Table{Table: stored, Warnings: o.plainWarnings(ctx, e, s)}
	if err := w.report(t); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

// write reads the plain text, documents or conversations of a split, and passes them to w to be encoded as token
// sequences.
func (o *Language) write(ctx context.Context, e *core.Env, s core.Split, w *sequenceWriter) error {
	if o.HasExamples(s.Files.Path) {
		return o.examples(ctx, e, s, w.markup, w.example)
	}

	var open *document // open is the current document. Each file is one document.
	var openFile string
	err := text.Scan(ctx, e, s, o.Encoding, core.Tokens{Version: encoder.FirstSplitter}, func(file, run string) error {
		if open != nil && file != openFile {
			if err := open.End(""); err != nil {
				return err
			}
		}
		if file != openFile {
			open, openFile = w.document(place{file: file}), file
		}
		return open.Write(run)
	})
	if err != nil || open == nil {
		return err
	}
	return open.End("")
}
