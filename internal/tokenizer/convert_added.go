package tokenizer

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// roles returns the configuration keys of the special tokens, such as "bos_token". They are in the order in which
// transformers assigns ids to special tokens that are not in the vocabulary.
func (c *converter) roles() []string {
	roles := []string{"bos_token", "eos_token", "unk_token", "sep_token", "pad_token", "cls_token", "mask_token"}
	for _, key := range slices.Sorted(maps.Keys(c.config)) {
		if strings.HasSuffix(key, "_token") && !slices.Contains(roles, key) {
			roles = append(roles, key)
		}
	}
	return roles
}

// extraTokens returns the configuration's additional special tokens, which have no role such as bos_token.
func (c *converter) extraTokens() []any {
	if extra, _ := c.config["extra_special_tokens"].([]any); len(extra) > 0 {
		return extra
	}
	extra, _ := c.config["additional_special_tokens"].([]any)
	return extra
}

// addTokens collects the added tokens in c.added. The tokens that the files list with an id come first, followed by the
// remaining special tokens.
func (c *converter) addTokens() error {
	listed, err := c.listedTokens()
	if err != nil {
		return err
	}
	byContent, next := map[string]int{}, int32(len(c.vocab))
	add := func(token addedToken) {
		if _, known := byContent[token.Content]; known || token.Content == "" {
			return
		}
		token.ID = c.vocab.id(token.Content)
		// A token that is not in the vocabulary gets the next free id. As in transformers, the ids in the files only
		// determine the order.
		if token.ID == none {
			token.ID, next = next, next+1
		}
		byContent[token.Content], c.added = len(c.added), append(c.added, token)
	}
	for _, id := range slices.Sorted(maps.Keys(listed)) {
		add(tokenOf(listed[id], false))
	}
	for _, role := range c.roles() {
		add(tokenOf(c.config[role], true))
		if i, ok := byContent[textOf(c.config[role])]; ok {
			c.added[i].Special = true
		}
	}
	for _, token := range c.extraTokens() {
		add(tokenOf(token, true))
	}
	return nil
}

// listedTokens returns the added tokens that the files list, keyed by id. It uses added_tokens_decoder from
// tokenizer_config.json. Only if that is missing does it read the older files added_tokens.json and
// special_tokens_map.json.
func (c *converter) listedTokens() (map[int]any, error) {
	var config struct {
		Listed map[int]any `json:"added_tokens_decoder"`
	}
	if text, ok := c.files[configFile]; ok {
		if err := json.Unmarshal([]byte(text), &config); err != nil {
			return nil, fmt.Errorf("%s: %w", configFile, err)
		} else if config.Listed != nil {
			return config.Listed, nil
		}
	}
	special := map[string]bool{}
	for _, token := range c.extraTokens() {
		special[textOf(token)] = true
	}
	named := settings(c.files, specialFile)
	maps.Copy(c.config, named)
	for _, file := range []object{settings(c.files, configFile), named} {
		for _, token := range file {
			special[textOf(token)] = true
		}
	}
	var ids map[string]int
	if text, ok := c.files[addedFile]; ok {
		if err := json.Unmarshal([]byte(text), &ids); err != nil {
			return nil, fmt.Errorf("%s does not map tokens to ids: %w", addedFile, err)
		}
	}
	listed := map[int]any{}
	for _, token := range slices.Sorted(maps.Keys(ids)) {
		listed[ids[token]] = object{"content": token, "special": special[token]}
	}
	return listed, nil
}

// textOf returns the text of a token in a configuration file. The value is either a string or an object with a
// "content" field.
func textOf(value any) string {
	if fields, ok := value.(object); ok {
		value = fields["content"]
	}
	text, _ := value.(string)
	return text
}

// tokenOf converts a token in a configuration file to an addedToken. The value is either a string or an object with a
// "content" field and options.
func tokenOf(value any, special bool) addedToken {
	fields, _ := value.(object)
	special = special || fields["special"] == true
	return addedToken{Content: textOf(value), Special: special, Normalized: fields["normalized"] == true || fields["normalized"] == nil && !special,
		SingleWord: fields["single_word"] == true, LStrip: fields["lstrip"] == true, RStrip: fields["rstrip"] == true}
}

// find returns the added token with the given text, or nil if there is none.
func (c *converter) find(content string) *addedToken {
	if i := slices.IndexFunc(c.added, func(a addedToken) bool { return a.Content == content }); i >= 0 {
		return &c.added[i]
	}
	return nil
}

func (c *converter) addedSpecs() []object {
	specs := []object{}
	for _, a := range c.added {
		specs = append(specs, object{"id": a.ID, "content": a.Content, "special": a.Special, "normalized": a.Normalized,
			"single_word": a.SingleWord, "lstrip": a.LStrip, "rstrip": a.RStrip})
	}
	return specs
}
