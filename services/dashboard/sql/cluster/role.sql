-- The role whose rights the pages have.
SELECT session_user::text AS role
