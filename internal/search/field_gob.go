package search

import "encoding/json"

// literal is a hyperparameter value that is already formatted as --set expects it.
type literal string

// plainField is a Field without its methods. GobEncode and GobDecode convert it to and from JSON.
type plainField Field

// GobEncode serializes a hyperparameter for a process that runs the trials but does not parse YAML. The values of a
// list are sent as text in the format of --set, so the receiver generates the same overrides as the sender would.
func (f Field) GobEncode() ([]byte, error) {
	values := f.Values
	f.Values = nil
	for _, v := range values {
		f.Values = append(f.Values, settingText(v))
	}
	return json.Marshal(plainField(f))
}

// GobDecode undoes GobEncode.
func (f *Field) GobDecode(data []byte) error {
	err := json.Unmarshal(data, (*plainField)(f))
	for i, v := range f.Values {
		text, _ := v.(string)
		f.Values[i] = literal(text)
	}
	return err
}
