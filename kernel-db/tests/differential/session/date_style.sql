-- A DateStyle keeps the part that it does not name.
SET DateStyle = 'ISO, DMY';
SET DateStyle = ISO;
SELECT '01/02/2024'::date, current_setting('DateStyle');
SELECT set_config('DateStyle', 'iso', false);
SET DateStyle = '';
SHOW DateStyle;
CREATE FUNCTION read_date(t text) RETURNS date LANGUAGE sql SET DateStyle = ISO AS 'SELECT t::date';
SELECT read_date('01/02/2024');
BEGIN;
SET LOCAL DateStyle = 'YMD, default';
SET LOCAL DateStyle = ISO;
SELECT read_date('01/02/03');
COMMIT;
SHOW DateStyle;
SET DateStyle = 'default, ISO';
SELECT read_date('01/02/2024');
DROP FUNCTION read_date(text);
RESET DateStyle;
