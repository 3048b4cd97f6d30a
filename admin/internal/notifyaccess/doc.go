// Package notifyaccess gives the admin server the parts of package notify that users do not see.
package notifyaccess
