package finetune

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// KnownPrompts returns the prompts of well-known embedding models whose model card requires them, but whose files do
// not declare them. The model is recognized by the last part of its name.
//
// e5 has never seen a text without a prompt, and uses the query prompt for every task other than retrieval.
func KnownPrompts(model string) map[string]string {
	name, _, _ := strings.Cut(filepath.ToSlash(model), "@")
	for pattern, prompts := range map[string]map[string]string{
		`(multilingual-)?e5-(small|base|large)(-v2|-unsupervised)?`: {"query": "query: ", "document": "passage: ", "default": "query: "},
		`bge-(small|base|large)-en(-v1\.5)?`:                        {"query": "Represent this sentence for searching relevant passages: "},
		`bge-(small|base|large)-zh(-v1\.5)?`:                        {"query": "为这个句子生成表示以用于检索相关文章："},
	} {
		if regexp.MustCompile(`(?i)^` + pattern + `$`).MatchString(path.Base(name)) {
			return prompts
		}
	}
	return nil
}

// promptsField returns the YAML text ", prompts: {…}" to append to the data section for a published model. It is empty
// if the model has no prompts.
func (u Use) promptsField() string {
	prompts := u.Folder.Prompts
	if prompts == nil {
		prompts = KnownPrompts(u.Model)
	}
	if prompts == nil {
		return ""
	}
	return ", prompts: " + flow(prompts)
}

// flow formats prompts as a one-line YAML mapping.
func flow(prompts map[string]string) string {
	text, _ := json.MarshalIndent(prompts, "", "") // Marshaling a map of strings cannot fail.
	return strings.NewReplacer("{\n", "{", "\n}", "}", "\n", " ").Replace(string(text))
}

// choosePrompts returns the prompts of a pretrained model that pools its texts: those that its files declare, or else
// those that it is known to need. It returns nil if there are none, or if the training texts already begin with them.
func (p *Pinner) choosePrompts(ctx context.Context, e *Entry) map[string]string {
	known := KnownPrompts(e.Model)
	isOpen := p.Start.Weights == "" && !p.Has("data.prompts")
	if e.Folder.Prompts != nil || known == nil || e.Options.Pooling == "" || !isOpen {
		return e.Folder.Prompts
	}

	// Ignore the error: preparing the data reports it.
	if table, err := dataset.Profile(ctx, p.Data, p.Root); err == nil && hasPrompts(table, known) {
		p.Note(fmt.Sprintf("the texts already begin with the prompts of %s, so lockstep adds none", e.Model))
		return nil
	}
	return known
}

// hasPrompts reports whether most sample texts of some column begin with one of the prompts.
func hasPrompts(table *profile.Table, prompts map[string]string) bool {
	return slices.ContainsFunc(table.Columns, func(c profile.Column) bool {
		prompted := 0
		for _, example := range c.Examples {
			if strings.HasPrefix(example.Value, prompts["query"]) || prompts["document"] != "" && strings.HasPrefix(example.Value, prompts["document"]) {
				prompted++
			}
		}
		return 2*prompted > len(c.Examples)
	})
}

// PromptWarnings warns about prompts that the job specifies but does not use.
func PromptWarnings(spec *job.Spec, p job.Pretrained) (all []dataset.Warning) {
	embeds := spec.Contrastive() || p.Last && p.Output == pretrained.Embedding
	if table, ok := spec.Data.Options.(*dataset.CSV); ok && !embeds && table.Prompts["query"]+table.Prompts["document"] != "" {
		all = append(all, dataset.Warning{Field: "data.prompts", Message: fmt.Sprintf(
			"the prompts query and document apply only to embeddings, so %s does not use them; in a job with a target, put the prompt in data.prompts.default", p.Model)})
	}
	return all
}
