package finetune

import (
	"encoding/json"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// knownPrompts returns the prompts of well-known embedding models whose model card requires them, but whose files do
// not declare them. The model is recognized by the last part of its name.
func knownPrompts(model string) map[string]string {
	name, _, _ := strings.Cut(filepath.ToSlash(model), "@")
	for pattern, prompts := range map[string]map[string]string{
		`(multilingual-)?e5-(small|base|large)(-v2|-unsupervised)?`: {"query": "query: ", "document": "passage: "},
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
		prompts = knownPrompts(u.Model)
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

// PromptWarnings warns about prompts that the job specifies but does not use, and about prompts that the model expects
// but the job lacks. Missing prompts are not added automatically, because the texts may already contain them.
func PromptWarnings(spec *job.Spec, p job.Pretrained, folder *pretrained.Folder) (all []dataset.Warning) {
	embeds := spec.Contrastive() || p.Last && p.Output == pretrained.Embedding
	if table, ok := spec.Data.Options.(*dataset.CSV); ok && !embeds && table.Prompts["query"]+table.Prompts["document"] != "" {
		all = append(all, dataset.Warning{Field: "data.prompts", Message: fmt.Sprintf(
			"query and document are for embeddings, and %s does not read them; name the prompt of a job with a target default", p.Model)})
	}
	if known := knownPrompts(p.Model); known != nil && folder.Prompts == nil && spec.Contrastive() && !spec.Has("data.prompts") {
		all = append(all, dataset.Warning{Field: "data", Message: fmt.Sprintf(
			"%s was trained with prompts that its files do not declare; add %s or, if the texts begin with them, %s",
			p.Model, remedy.Set("data.prompts", known), remedy.Set("data.prompts", map[string]string{"default": ""}))})
	}
	return all
}
