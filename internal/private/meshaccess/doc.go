// Package meshaccess gives the other packages of this module the parts of package mesh that users do not see.
package meshaccess
