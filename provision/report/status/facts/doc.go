// Package facts is what one round of status has seen. Package read fills it, and the packages judge and advise interpret it.
//
// The types of package status are its published form. A field with a twin there is documented there.
package facts
