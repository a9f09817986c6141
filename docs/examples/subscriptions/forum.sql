-- A forum's subscriptions. The application calls is_subscribed, and then subscribe if it says no.
-- Two requests that overlap subscribe one member twice.
CREATE TABLE subscription (forum int, id serial, member text NOT NULL, PRIMARY KEY (forum, id));

CREATE FUNCTION is_subscribed(p_forum int, p_member text) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    matches int;
BEGIN
    SELECT count(*) INTO matches FROM subscription WHERE forum = p_forum AND member = p_member;
    RETURN matches > 0;
END $$;

CREATE FUNCTION subscribe(p_forum int, p_member text) RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO subscription (forum, member) VALUES (p_forum, p_member);
    RETURN true;
END $$;

ALTER FUNCTION is_subscribed SET dbos.record = on;
ALTER FUNCTION subscribe SET dbos.record = on;
