package setting

var flags bool

// UseFlags makes [Name] return flags. The command jetmesh calls it in an init function.
func UseFlags() { flags = true }

// Name returns field, or flag in the command jetmesh. Do not call it to initialize a package variable, because that
// happens before [UseFlags].
func Name(field, flag string) string {
	if flags {
		return flag
	}
	return field
}
