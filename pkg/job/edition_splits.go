package job

// splitFieldOfEdition14 returns the name of a setting of the data splits that release 0.11 does not support, or "" if
// the job has none.
func (d *decoder) splitFieldOfEdition14() string {
	data := d.root.field("data")
	if data.field("appended_at") != nil {
		return "data.appended_at"
	}

	grouped, stratified := false, false
	for _, name := range []string{"test", "validation"} {
		split := data.field(name)
		for _, key := range []string{"column", "copies"} {
			if split.field(key) != nil {
				return "data." + name + "." + key
			}
		}
		grouped = grouped || split.field("group") != nil && scalarOf(split.field("group")) != ""
		stratified = stratified || scalarOf(split.field("stratify")) == true
	}
	if grouped && stratified {
		return "stratify with group"
	}
	return ""
}
