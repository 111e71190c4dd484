package tokenizer

import (
	"encoding/json"
	"io/fs"
	"slices"
)

// applyLowerCase handles a sentence-transformers model that sets do_lower_case. It adds a Lowercase normalizer to the
// content of tokenizer.json in the given map. A tokenizer that already lowercases its input is left unchanged.
func applyLowerCase(folder fs.FS, files map[string]string) error {
	const modules, config = "modules.json", "sentence_bert_config.json"
	sentence, err := readFiles(folder, []string{modules})
	if err == nil && len(sentence) > 0 {
		sentence, err = readFiles(folder, []string{config})
	}
	var file map[string]json.RawMessage
	if err != nil || settings(sentence, config)["do_lower_case"] != true || json.Unmarshal([]byte(files[File]), &file) != nil || file == nil {
		return err
	}
	var normalizer object
	_ = json.Unmarshal(file["normalizer"], &normalizer) // Ignore the error: the file may have no normalizer.
	steps, isSequence := normalizer["normalizers"].([]any)
	if !isSequence && normalizer != nil {
		steps = []any{normalizer}
	}
	if slices.ContainsFunc(steps, func(step any) bool { s, _ := step.(object); return s["type"] == "Lowercase" || s["lowercase"] == true }) {
		return nil
	}
	// Marshal cannot fail, because the values were parsed from JSON.
	file["normalizer"], _ = json.Marshal(object{"type": "Sequence", "normalizers": slices.Insert(steps, 0, any(object{"type": "Lowercase"}))})
	text, err := json.Marshal(file)
	files[File] = string(text)
	return err
}
