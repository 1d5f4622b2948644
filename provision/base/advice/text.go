package advice

import "strings"

// Text is prose with commands in it. Texts can be compared with ==. The zero value is empty.
type Text struct {
	// earlier is a Text or nil. An interface is compared by its content, which a slice or a pointer is not.
	earlier interface{ parts() []part }
	last    part
}

// part has one of its fields set.
type part struct {
	prose   string
	command Command
	unlist  list
}

// Say begins a text with prose, which is printed as it is.
func Say(prose string) Text { return Text{}.Say(prose) }

// Run begins a text with a command.
func Run(c Command) Text { return Text{}.Run(c) }

// Say appends prose.
func (t Text) Say(prose string) Text { return Text{t, part{prose: prose}} }

// Run appends a command.
func (t Text) Run(c Command) Text { return Text{t, part{command: c}} }

// Unlist appends the advice to delete hosts from the inventory.
func (t Text) Unlist(hosts []string) Text { return Text{t, part{unlist: listOf(hosts)}} }

// Then appends another text.
func (t Text) Then(other Text) Text {
	for _, p := range other.parts() {
		t = Text{t, p}
	}
	return t
}

func (t Text) parts() []part {
	if t.earlier == nil {
		return nil
	}
	return append(t.earlier.parts(), t.last)
}

// Line prints the text, with inventory as the inventory's path in its commands.
func (t Text) Line(inventory string) string {
	var b strings.Builder
	for _, p := range t.parts() {
		b.WriteString(p.prose + p.command.Line(inventory))
		if p.unlist != "" {
			b.WriteString("delete " + strings.Join(p.unlist.items(), ", ") + " from the inventory")
		}
	}
	return b.String()
}

// String prints the text with the word INVENTORY.
func (t Text) String() string { return t.Line(Inventory) }

// First returns the text's first command, if it has one, and the hosts to delete from the inventory before that.
func (t Text) First() (c Command, unlist []string) {
	for _, p := range t.parts() {
		if !p.command.IsZero() {
			return p.command, unlist
		}
		unlist = append(unlist, p.unlist.items()...)
	}
	return Command{}, unlist
}
