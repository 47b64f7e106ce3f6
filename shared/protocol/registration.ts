/** The session name of every registration. The CLI and the web UI use it to distinguish registrations from locks. */
export const REGISTRATION_NAME = "registration";
