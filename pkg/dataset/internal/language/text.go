package language

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// readText reads a document, or the conversation beside it if the text is empty or only spells that out.
func (k fieldKeys) readText(object fields) (e example, err error) {
	e.rules = k.Rules
	if e.Text, err = object.content("text"); err != nil {
		return e, err
	}

	if object.has("instruction") || object.has("conversations") {
		chat, err := k.read(maps.Clone(object))
		if e.yieldsTo(chat, err) {
			chat.Revised = true
			return chat, err
		}
		e.HidesChat = err == nil && !chat.Unanswered && hasContent(chat.Messages) && !e.Revised
	}

	switch hasTools := !object.lacks("tools"); {
	case hasTools && e.Revised:
		return e, fmt.Errorf(`has "tools" beside "text"; to read the conversation in place of the text, use %s`, useNewestRules())
	case hasTools:
		return e, errors.New(`has "tools" beside "text"; tools belong to a conversation`)
	case !e.Revised && !e.HidesChat:
		e.noteUnread("", object)
	}
	return e, nil
}

// yieldsTo reports whether the conversation beside a document, or the error of reading it, takes the document's place.
func (e *example) yieldsTo(chat example, err error) bool {
	newer := e.rules.ChatsBeforeTheirText()
	switch isBlank := strings.TrimSpace(e.Text) == ""; {
	case err != nil:
		return isBlank && newer
	case isBlank:
		return hasContent(chat.Messages) && e.revise(newer, `an empty "text" is read in place of the conversation beside it`)
	}
	return repeats(e.Text, chat.Messages) && e.revise(newer, `"text" is read in place of the conversation that it repeats, without template and mask`)
}

// hasContent reports whether some message is not blank. Tables fill the columns of other forms with empty strings.
func hasContent(messages []tokenizer.Message) bool {
	return slices.ContainsFunc(messages, func(m tokenizer.Message) bool { return strings.TrimSpace(m.Content) != "" })
}

// repeats reports whether there are messages, and a text has the first line of each, in their order.
func repeats(text string, messages []tokenizer.Message) bool {
	for _, m := range messages {
		line, _, _ := strings.Cut(strings.TrimSpace(m.Content), "\n")
		at := strings.Index(text, strings.TrimSpace(line))
		if at < 0 {
			return false
		}
		text = text[at:]
	}
	return len(messages) > 0 && strings.TrimSpace(messages[0].Content) != ""
}
