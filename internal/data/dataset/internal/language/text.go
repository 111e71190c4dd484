package language

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// readText reads a record that has a "text" key as a document. If the record also holds a conversation, and the text is
// empty or only repeats it, readText returns the conversation instead.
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
		return e, fmt.Errorf(`the record has both "tools" and "text"; to read its conversation instead of the text, use %s`, useRules(e.neededRules()))
	case hasTools:
		return e, errors.New(`the record has both "tools" and "text", but tools only apply to a conversation; remove "tools", or write the text as "messages"`)
	case !e.Revised && !e.HidesChat:
		e.noteUnread("", object)
	}
	return e, nil
}

// yieldsTo handles a record that has both a "text" and a conversation. It reports whether the conversation should be
// used instead of the text. err is the error from parsing the conversation. If it is not nil, a result of true means
// that the caller should return that error.
func (e *example) yieldsTo(chat example, err error) bool {
	newer := e.rules.ChatsBeforeTheirText()
	switch isBlank := strings.TrimSpace(e.Text) == ""; {
	case err != nil:
		return isBlank && newer
	case isBlank:
		return hasContent(chat.Messages) && e.revise(newer, `an empty "text" is read instead of the record's conversation`)
	}
	return repeats(e.Text, chat.Messages) && e.revise(newer, `"text" is read instead of the conversation that it duplicates, without chat template or answer mask`)
}

// hasContent reports whether any message is not blank. The check is needed because a table with several record layouts
// fills the unused columns with empty strings.
func hasContent(messages []tokenizer.Message) bool {
	return slices.ContainsFunc(messages, func(m tokenizer.Message) bool { return strings.TrimSpace(m.Content) != "" })
}

// repeats reports whether text repeats the conversation, meaning that it contains the first line of each message, in
// order. It returns false if there are no messages or the first message is blank.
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
